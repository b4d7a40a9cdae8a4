// Package configs implements kafka-configs and kafka-client-metrics. It keeps the invariants of package command.
package configs
