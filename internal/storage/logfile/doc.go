// Package logfile names the directories and files of partitions as Kafka does, and has the file access that the storage
// packages share.
//
//	I1  a name that Kafka would not create is never parsed as a partition or a segment
//	I2  a Dir follows its directory through MoveTo, and so does a path that was made before
package logfile

import (
	"github.com/quire-log/quire/internal/record"
)

// Short names for types of lower layers.
type (
	Offset = record.Offset
)
