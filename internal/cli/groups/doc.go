// Package groups implements quire group. It keeps the invariants of package command.
package groups
