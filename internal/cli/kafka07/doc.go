// Package kafka07 implements quire classic, which reads, writes, serves and imports Kafka 0.7 logs. It keeps the
// invariants of package command.
package kafka07
