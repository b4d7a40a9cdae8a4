// Package console implements quire produce and quire consume. It keeps the invariants of package command.
package console
