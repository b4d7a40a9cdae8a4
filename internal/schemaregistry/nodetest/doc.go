// Package nodetest has the tests of package schemaregistry that start whole nodes.
package nodetest
