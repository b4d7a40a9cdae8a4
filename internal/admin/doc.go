// Package admin serves a node's admin routes: the probes /livez and /readyz, /metrics, and the JSON reports such as /health,
// /cluster, /explain/* and /groups/lag. It serves them over HTTP, and on Kafka listeners under private.AdminKey, which other nodes
// and Quire's commands use. The web console calls the same reports as methods.
//
// A Server routes the requests, and combines the results of its parts:
//
//	Observer   counts the broker's requests and each topic's bytes, keeps the table of clients, and records fetches that are out of range
//	LagMeter   measures the lag of the groups that this broker coordinates
//	selfCheck  finds what is wrong with this node's disks, logs, groups and certificates; package findings has the rules
//	viewer     builds a health.View of the cluster from the metadata and from the answers of the other nodes
//	peerSet    asks the other brokers for their part of a report
//	DiskWait   gives up on the parts of a report that wait for a hanging disk
//
// The invariants:
//
//	I1  no route changes the node's state
//	I2  connections, concurrent requests and the series of partitions and groups are bounded. Every topic has its totals
//	I3  a client that stalls does not keep others from being served
//	I4  a JSON route covers the cluster by asking the other brokers with local=true. A broker never forwards such a request
//	I5  a node that does not answer delays a route by about answerTimeout, and the response names that node
//	I6  no route waits for a disk that hangs, or for a lock that is held across its I/O. The response says what is missing
//	I7  apart from the probes and public metrics, HTTP gives nobody more than the Kafka listeners would, unless admin.* admits the caller
//
// The HTTP server runs until shutdown. Until a request ends, it runs one goroutine per node that it asks, and one more that pings
// a slow broker. A DiskWait runs at most 16 goroutines, which end when the disk answers.
//
// Kafka's request handlers and the controller are not known here.
package admin
