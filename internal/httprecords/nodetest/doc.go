// Package nodetest tests the HTTP listener against nodes.
package nodetest
