// Package peer sends Kafka requests from one node to another.
//
//	I1  a Conn carries one request at a time, so a long poll never delays another request
//	I2  a request is sent at the highest version that both nodes support
//	I3  a connection is closed when a request on it fails or is cancelled, so a late response is never read
//	I4  no request is repeated here: the caller knows whether that is safe
//	I5  a connection that is dead in either direction fails within seconds of its use, and the next one resolves the name again;
//	    for a request that must not be sent twice, only TCP keepalive and the caller's deadline notice that
//	I6  no request reaches a node that says it is not the Target; one that cannot say so is dialled again when its answers suggest it
//
// A general client library does not fit: a node takes addresses from its metadata image, and must
// control every retry.
package peer
