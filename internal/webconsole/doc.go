// Package webconsole serves the web console: the embedded pages, logins, and the JSON API of package rest.
//
//	I1  the API needs a login if any Kafka listener does, and is closed if none of those takes a password
//	I2  a page of another origin can neither read from the API nor change anything through it
//	I3  connections, requests in progress, request bodies and sessions are bounded
//	I4  without a request, nothing runs but the accept loop
//	I5  a session ends when the credential that began it is deleted or replaced
package webconsole
