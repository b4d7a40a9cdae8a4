// Package admin serves operators over HTTP: /livez, /readyz, /health, /cluster, /controllers, /metrics, /explain/*, /events, /groups/events
// and /groups/lag. Brokers serve the JSON routes over a private API key too. The package also keeps the request and topic counters behind /metrics.
//
//	I1  no route changes the node's state
//	I2  connections, concurrent requests and the series for partitions are bounded; every topic and group has its totals
//	I3  a client that stalls does not keep others from being served
//	I4  the JSON routes cover the cluster by asking other brokers with local=true, which is never passed on again
//	I5  a node that does not answer delays a route by answerTimeout, and is named in its answer
//	I6  no route waits for a disk that hangs, or for a lock that is held across its I/O; the answer says what it lacks
//
// Kafka's request handlers and the controller are not known here.
package admin
