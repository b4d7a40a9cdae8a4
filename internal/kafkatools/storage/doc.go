// Package storage implements kafka-storage. It keeps the invariants of package command.
package storage
