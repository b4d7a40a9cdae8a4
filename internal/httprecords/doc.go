// Package httprecords serves http.listener, on which any program writes and reads records over HTTP. It keeps no state that a request
// depends on, so any broker answers any request.
//
//	I1  a record is reported as stored only if all in-sync replicas have it, and as not stored only if none has it
//	I2  a value is the request's body, byte for byte, unless the request asks for an encoding
//	I3  a reader that goes on from a cursor gets each committed record of its partitions once, and in order, or else an error
//	I4  every request acts as its caller, under the ACLs and quotas of Kafka's listeners. It creates no topic
//	I5  a web page can neither write nor read, unless its origin is allowed. No record gets a header with the caller's login
//	I6  bodies, responses, lanes and streams claim memory of the node's budget, and every wait is bounded
//
// The requests of one caller to one topic share a lane. Its goroutine passes all that wait to a writer.Writer, so they share batches,
// and ends when it is idle. The next lane of the topic takes over its producer id.
//
// A reader has no goroutine of its own. One that has reached the end looks at the topic's last stable offsets again and again, which
// all readers of the topic share. So it holds no connection to a leader while it waits.
package httprecords
