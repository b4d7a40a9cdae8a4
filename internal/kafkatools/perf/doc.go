// Package perf implements the kafka-*-perf-test tools and kafka-e2e-latency. It keeps the invariants of package command.
package perf
