// Package copying gives a target the records, group offsets, topic configs, rights and erase requests of its source.
//
// Start runs a mirror, which is a Copier with a lease and periodic tasks. A promotion runs a Copier of its own for the last records.
//
// A Copier has goroutines that fetch from each source broker, one that writes to each target broker, and a few periodic ones.
// All end with its context. Batches wait between them in memory, which queuedBytesMax, heldBytesMax and windowMax bound.
//
// The numbers of the invariants are those of package mirror. This package keeps I1 to I6, I14, and I16 to I19.
package copying
