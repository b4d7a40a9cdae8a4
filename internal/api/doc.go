// Package api handles Kafka requests, with a file for each API. Handlers are methods of six structs, each of which names
// what it depends on: Data, Metadata, Groups, Shares, Transactions and Controller. table.go lists the APIs and their versions.
//
//	I1  a request reads one metadata image from start to end, unless it waits
//	I2  only errorCode turns errors of lower layers into Kafka error codes, but for the few of Produce and Read that
//	    produceFailed and readFailed answer in their own way
//	I3  only the handlers of Controller, on a controller listener, change cluster metadata; a broker forwards
//	I4  every API declares its authorization in access.go; a handler authorizes a resource before it looks for it
//	I5  an incremental fetch gets the answer that a read of all its session's partitions would give, except that an
//	    idle partition's new preferred read replica may show only after reviewInterval
//	I6  an idempotent batch does not overtake one that got a retriable error ahead of it on its connection, even if the log does
//	    not know the producer. Decision 0088 has the limits
//	I7  a fetch that waits for its minimum bytes compares positions at each append, and reads the records when it answers
//
// Produce and Fetch leave the rules of a replica to replica.Partition's Produce and Read. This package has the forms of the requests and
// responses, and what spans partitions: sessions, the limits of a response, and the wait for several partitions at once.
//
// Listeners, start-up and shutdown are not known here.
package api
