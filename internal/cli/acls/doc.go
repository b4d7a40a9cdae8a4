// Package acls implements quire acl, kafka-acls and kafka-delegation-tokens. It keeps the invariants of package command.
package acls
