// Package erase is quire erase: it removes the records of some keys from every copy of a topic, and reports what a new scan finds.
//
//	I1  a key leaves the command only as a digest, or in a tombstone that the user asked for; no message has it
//	I2  a report's exit code is 0 only if every broker, every replica and the remote store were scanned, and no record was found;
//	    for a deleted topic, only the brokers are scanned
package erase
