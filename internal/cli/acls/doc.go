// Package acls implements quire acl. It keeps the invariants of package command.
package acls
