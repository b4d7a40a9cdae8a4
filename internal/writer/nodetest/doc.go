// Package nodetest has the tests of package writer that start whole nodes.
package nodetest
