// Package dumplog implements kafka-dump-log. It keeps the invariants of package command.
package dumplog
