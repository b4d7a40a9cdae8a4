// Package eraseclient is the client's side of an erasure, for quire erase and the web console: it counts the records of some keys,
// stores the request, and reports what a new scan of every copy finds. The brokers erase; see package erase.
//
//	I1  a key is sent only as a digest, and no message has it
//	I2  a report says Erased only if every broker, every replica and the remote store were scanned, and no record was found;
//	    for a deleted topic, only the brokers are scanned
//	I3  storing a request is one change of the metadata, so a caller that goes away leaves it stored or not; the rest only reads
//
// How a broker is reached, and as whom, is not known here.
package eraseclient
