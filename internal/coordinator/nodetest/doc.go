// Package nodetest has the tests of package coordinator that start whole nodes.
package nodetest
