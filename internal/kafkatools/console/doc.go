// Package console implements the console producer, consumer and share consumer. It keeps the invariants of package command.
package console
