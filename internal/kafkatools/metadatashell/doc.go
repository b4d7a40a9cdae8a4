// Package metadatashell implements kafka-metadata-shell. It keeps the invariants of package command.
package metadatashell
