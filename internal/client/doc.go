// Package client builds admin clients, producers and consumers from Java client properties, on top of franz-go. It has the requests
// and the retry policy that both sets of commands, backups and repartitioning share.
//
//	I1  config providers are resolved before a connection is configured
//	I2  an error wraps the kerr.Error of a broker's code, and its text has neither a password nor a Java class
//	I3  a Producer or Consumer continues when its topic is deleted and recreated
//	I4  ListOffsets returns an answer that lacks partitions together with a *PartialError
//	I5  a connection is closed for silence only before its first response, so that never repeats a request that changes something
//	I6  a broker is avoided as silent only while another one is not, and only until it answers again
//	I7  every request ends with its context
//	I8  closing a Consumer takes a bounded time, whatever its coordinator does
//	I9  DeleteRecords never asks again for a partition whose deletion was confirmed
package client
