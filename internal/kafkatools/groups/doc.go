// Package groups implements kafka-groups, the tools for consumer, share and streams groups, and kafka-streams-application-reset.
// It keeps the invariants of package command.
package groups
