// Package verifiable implements the kafka-verifiable-* tools and kafka-replica-verification. It keeps the invariants of
// package command.
package verifiable
