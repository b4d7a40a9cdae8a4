// Package erase carries out the cluster's erase requests on one broker, and checks the result by reading again.
// Package erasedkeys says which records a request covers. Package tiered erases them from remote storage.
//
//	I1  the requests come from the metadata alone, so a replica that was away or is new finds them by itself
//	I2  a log that fails is retried with a growing pause, and delays no other log
//	I3  a scan reads the files again; it never relies on the mark of a finished erasure, and withdraws a wrong one
//	I4  scans are few, and end when nobody asks for their result
//	I5  a scan calls no replica clean while a journal may have its erased records
package erase
