// Package builtin lets Quire's commands and Kafka's tools reach the cluster's own schema registry, and warn of topics whose validation
// no record can pass.
//
//	I1  a check that only serves a warning fails no command, and leaves it half of its time
package builtin
