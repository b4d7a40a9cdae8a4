// Package eraseclient is the client's side of an erasure, for quire erase and the web console: it counts the records of some keys,
// stores the request, and reports what a new scan of every copy finds. The brokers erase; see package erase.
//
//	I1  a key is sent only as a digest, and no message contains it
//	I2  a report says Erased only if every broker, every replica and the remote store were scanned, and no record was found;
//	    for a deleted topic, only the brokers are scanned
//	I3  storing a request is one change of the metadata, so a caller that is interrupted has stored all of it or nothing.
//	    Counting and reporting only read
//
// While a call asks the brokers, it runs one goroutine per broker, and one that collects their answers.
// How a broker is reached, and as which user, is not known here.
package eraseclient
