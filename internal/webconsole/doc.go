// Package webconsole serves the web console: the embedded pages, logins, and the JSON API of package rest.
//
//	I1  the API takes only the callers that package httpserver lets in
//	I2  a page of another origin can neither read from the API nor change anything through it
//	I3  requests in progress and request bodies are bounded
//	I4  without a request, nothing runs but the accept loop
package webconsole
