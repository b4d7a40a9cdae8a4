// Package erase carries out the cluster's erase requests on one broker, and verifies the result by reading the files again.
//
// The controller stores each request in the cluster's default broker configs, and package erasedkeys parses it. The requests of a
// topic become the storage.BatchFilter of its logs, which then neither return nor write the erased records. On each broker, an
// Eraser has cleaner.ApplyFilter rewrite the segments, and answers the queries of private.EraseKey. Package tiered rewrites the
// remote segments, and package eraseclient sends the queries.
//
//	I1  the requests come from the metadata alone, so a replica that was offline or is new finds them by itself
//	I2  a log whose erasure fails is retried with backoff, and delays no other log
//	I3  a scan reads the files again. It never trusts a log's mark of a finished erasure, and removes a mark that is wrong
//	I4  the number of scans is bounded, and a scan ends when no client polls for its result
//	I5  a scan does not report a replica as clean while a journal may still hold its erased records
//
// Eraser.Run is one goroutine, which rewrites one log at a time until shutdown. Each of at most 16 scans has two goroutines:
// one reads the files, and one cancels the scan when its client stops polling.
package erase
