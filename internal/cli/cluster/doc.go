// Package cluster implements quire cluster, whose commands each do one task on a running cluster. It keeps the invariants of
// package command.
//
//	I1  a command shows its plan and asks before it changes anything
//	I2  a command exits with 0 only when its change is committed, and can be run again
//	I3  work that takes long is a state in the metadata, which the controller acts on; a command only sets and watches it
package cluster
