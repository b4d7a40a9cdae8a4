// Package nodetest has the tests of package client that start whole nodes.
package nodetest
