// Package toolclient makes the clients of Kafka's tools from their options, and writes the log lines of Java's clients.
package toolclient
