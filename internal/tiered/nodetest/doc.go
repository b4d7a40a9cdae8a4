// Package nodetest has the tests of package tiered that start whole nodes.
package nodetest
