// Package coordinator runs the group, transaction and share coordinators. For each partition of their internal topics
// that this broker leads there is a shard: it loads the log into a state machine (packages group, txn and share),
// queues events, appends the records that they produce and releases their responses. Between calls:
//
//	I1  a state machine holds exactly the records of its log. If records were applied and their append then failed, the state
//	    machine is discarded and loaded again
//	I2  no response is released before all records that precede it are committed
//	I3  no request waits for a load: it gets COORDINATOR_LOAD_IN_PROGRESS, or NOT_COORDINATOR once an attempt has failed
//	I4  a shard answers all its waiting requests before its partition is loaded again or the node stops
//	I5  a shard appends only in the leader epoch that it was loaded for, and its work ends with that epoch
//	I6  markers are sent after the decision is committed, and a transaction completes after all its markers are committed
//	I7  a transaction that is open in a partition but unknown to its coordinator is aborted before its producer writes there again
//	I8  from the return of PauseCommits until the pause ends, no commit is decided here and none lacks a marker
//	I9  a shard whose records are not committed fails no request to other shards. Listings include its latest state, which is the
//	    exception to I2. That state can confirm an open transaction, but never causes an abort
//	I10 from transaction version 2, no write or commit marker joins an earlier transaction of its producer; that is aborted first
//	I11 a refusal that ends a producer or its transaction waits until the in-sync followers have shown that this broker still
//	    leads, unless the producer's epoch is older than the coordinator's
//
// Connections, request decoding and the controller are not known here.
//
// # Transactions after a loss of records
//
// A power cut or an unclean election can cut the logs of one transaction at different points (docs/decisions/0020). The remedies are:
//   - If the record of an open transaction or a marker is lost, the partition's leader asks all coordinators, and aborts what none of them
//     knows (I7). Any report of an ongoing transaction keeps it open, but an abort needs an answer from committed records.
//   - If the records after a decision to commit are lost, the coordinator repeats the marker. The leader recognizes the repetition by its
//     producer epoch, or before transaction version 2 by its timestamp.
//   - If producer epochs are lost, InitProducerId gives one above the highest that any replica on the coordinator's broker has seen.
package coordinator
