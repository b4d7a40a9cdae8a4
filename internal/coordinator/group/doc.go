// Package group is the state machine for one partition of __consumer_offsets: it dispatches requests and records to the
// packages classic, consumer, share, streams and offsets, which build on package core.
// It uses no clock, network or disk. The caller passes in requests, the time and log records, and executes the returned Effects:
//
//	loading   NewShard, then Replay and ReplayMarker in log order, then Loaded. With an offsets.Ahead, records are prepared on the
//	          reading goroutine and applied by ReplayPrepared and ReplayAsIs
//	leading   an Effect's Records are appended and replayed, and Then(nil) is called. If the append fails they are not
//	          replayed, and Then gets the error
//	timers    Tick is called until NextTimer is in the future
//	ending    Unload is the last call. It also follows an append whose result is unknown
//
// Between calls:
//
//	I1  durable state changes only in Replay and ReplayMarker: offsets, and all of a consumer, share or streams group except its timers.
//	    Loading a compacted log gives the same state as loading the whole log
//	I2  a group id belongs to at most one protocol. Its offsets outlive a conversion
//	I3  every reply is called exactly once: by its event, by its Then, by a later event or by Unload
//	I4  a reply that depends on an Effect's records is not called before its Then
//	I5  the records of an Effect belong to one group, which bounds a batch
//	I6  no part of a request is kept after its reply, because requests may be views of a buffer
//
// One goroutine at a time uses a Shard, and executes Effects in order. Reads see all replayed records, so the caller must hold
// back everything that the Shard emits until the records before it are committed.
// Authorisation and the mapping of ids to partitions are not known here.
package group
