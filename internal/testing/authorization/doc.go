// Package authorization tests ACLs and quotas on whole nodes, and compares the answers with Kafka's.
// Beside the tests of package acl, these would make go test compile most of the tree a second time.
package authorization
