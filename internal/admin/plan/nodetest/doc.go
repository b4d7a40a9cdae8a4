// Package nodetest tests plans against nodes.
package nodetest
