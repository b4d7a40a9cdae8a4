// Package segments has what both segmented logs share, whatever their file format:
//
//	List        the segments as readers see them; readers never lock, and deletions never wait for them
//	File        a segment's reference-counted file, opened on demand
//	SyncGroup   lets concurrent callers share one fsync
//	Background  the goroutines of a log
//
// Invariants:
//
//	I1  a loaded list never changes
//	I2  a file is closed only when it has no holder; it may be unlinked earlier
//	I3  SyncGroup.Do returns after a sync that began after the call
//	I4  Background.Stop returns when every goroutine has ended
package segments
