// Package transactions implements kafka-transactions. It keeps the invariants of package command.
package transactions
