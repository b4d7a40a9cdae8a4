// Package console implements quire produce and quire consume, and the console producer, consumer and share consumer. It keeps the invariants of package
// command.
package console
