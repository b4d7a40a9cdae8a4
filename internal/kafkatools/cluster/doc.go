// Package cluster implements kafka-cluster, kafka-features, kafka-metadata-quorum, kafka-log-dirs and
// kafka-broker-api-versions. It keeps the invariants of package command.
package cluster
