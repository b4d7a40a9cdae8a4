// Package reassign implements kafka-reassign-partitions and kafka-leader-election. It keeps the invariants of package
// command.
package reassign
