// Package scoreboard measures both sides of the verdict on a slow broker: how long writes wait while one node is slow, and how many
// partitions move while all nodes are healthy. docs/contributors/benchmarks.md has the method.
//
//	I1  a cell uses only a binary's commands, its log and the Kafka protocol, so that it measures any release alike
//	I2  a write that is never acknowledged counts as waiting until the cell ends
package scoreboard
