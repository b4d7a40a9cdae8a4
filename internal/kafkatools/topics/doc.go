// Package topics implements kafka-topics, kafka-get-offsets and kafka-delete-records. It keeps the invariants of package command.
package topics
