// Package acls implements kafka-acls and kafka-delegation-tokens. It keeps the invariants of package command.
package acls
