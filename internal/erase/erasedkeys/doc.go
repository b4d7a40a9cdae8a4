// Package erasedkeys describes requests to erase keys, and removes their records from batches. Logs, remote storage and
// restores all use its Filter, so they agree on the result.
//
//	I1  a request holds a key only as a salted digest
//	I2  a request covers the batches before a position in each partition; a later record with the same key stays
//	I3  a batch keeps its offsets, leader epoch, producer and sequence numbers, even if no record is left in it
//	I4  every other record keeps its offset, timestamp, key, value and headers; control batches are never changed
//	I5  a batch that cannot be decoded is left as it is, and a scan reports it
//
// The package runs no goroutines.
package erasedkeys

import "github.com/quire-log/quire/internal/record"

// Short names for types of lower layers.
type (
	Offset = record.Offset
	Epoch  = record.Epoch
)
