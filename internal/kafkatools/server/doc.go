// Package server implements kafka-server-start and kafka-server-stop. It keeps the invariants of package command.
package server
