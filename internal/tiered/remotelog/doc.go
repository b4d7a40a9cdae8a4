// Package remotelog is the remote half of a tiered log: which remote segments belong to it, reading them, expiring them,
// and choosing the next segment to upload. It implements storage.RemoteTier over the segment API of package storage.
// Package tiered supplies the list of segments and their bytes.
//
//	I1  a remote segment counts only as far as its leader epochs agree with the log's
//	I2  ConfirmedEnd advances only over offsets whose copy this broker has found in its own store
//	I3  a read of an offset that no remote segment holds fails; it is never skipped
//	I4  absent segments alone never raise the log start offset, because their metadata may be lost
//	I5  only a closed segment below the last stable offset is uploaded, and only if every batch in it is valid
//
// The package runs no goroutines.
package remotelog

import "github.com/quire-log/quire/internal/storage"

// Short names for types of lower layers.
type (
	Offset = storage.Offset
	Epoch  = storage.Epoch
)
