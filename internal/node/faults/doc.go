// Package faults changes how a node answers its clients, for package quiretest and for `quire dev`. Its interceptors delay, fail or
// drop chosen requests, and hide the loading of a new coordinator.
//
// A request has parts: the partitions, topics or groups that it names. A fault selects some of them.
//
//	I1  requests between nodes are never affected
//	I2  every fault that only delays applies, and the delays add up
//	I3  a part gets at most one error or disconnect, from the oldest fault that selects it. The younger ones wait for a later request
//	I4  if the response has an error code for each part, the parts without an error are handled as if there were no fault.
//	    Only AddPartitionsToTxn then handles none, as in Kafka
//	I5  a fault counts a hit only if the client meets its effect
//	I6  a node has these interceptors only through node.TestHooks, so `quire serve` never does
package faults
