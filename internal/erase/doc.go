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
//
// # The request
//
// A request is a JSON object (erasedkeys.Request), split over the configs erase.state.ID.N, whose values DescribeConfigs hides. A key's
// digest is the first 16 bytes of the SHA-256 of the salt and the key, and the salt is the id of the cluster in which it was made. The
// client sends it as an IncrementalAlterConfigs of the topic, with the names quire.erase.ID.N. So it is forwarded, authorized and audited
// like any change of a config, and a Kafka controller refuses it.
//
// A request ends at a leader epoch and an offset in each partition. The controller accepts only the current epochs, and brokers replay the
// metadata in order, so every later leader knows of the request before it leads.
//
// # The copies
//
// A follower's appends, repairs and restores are filtered too, because their sender may not know of the request. So one scan of the
// existing segments is enough. A remote segment is replaced by a filtered upload with the same offsets. An upload that has just recorded
// its start is abandoned if keys were erased from its segment meanwhile, because the scan may have missed it.
//
// The only stray directories that are rewritten are those with records that were set aside. The request's ends do not apply to such a
// diverged log, so the keys are removed from all of it.
package erase
