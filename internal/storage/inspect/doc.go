// Package inspect answers an operator's questions about a log: why a segment is still there, how a lookup finds its batch,
// and how many records a range of offsets holds. It is a client of the segment API of package storage.
//
//	I1  nothing here changes a log's records or offsets
//	I2  Retention marks as deleted exactly the segments that the next retention check deletes
package inspect

import "github.com/quire-log/quire/internal/storage"

// Offset is a short name for a type of a lower layer.
type Offset = storage.Offset
