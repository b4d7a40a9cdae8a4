// Package demo fills a development cluster with a web shop's traffic, so that every view of the console has something to show.
//
//	I1  it is an ordinary Kafka client
//	I2  its data is bounded by retention and compaction, however long it runs
//	I3  traffic goes on when a user deletes one of its topics or groups
package demo
