// Package release maps Kafka release versions to feature levels for kafka-storage and kafka-features.
//
//	I1  answers come from built-in tables, without a broker
package release
