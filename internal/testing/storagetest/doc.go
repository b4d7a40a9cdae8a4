// Package storagetest has the fixtures that the tests of the storage packages share. Only tests import it.
package storagetest

import (
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// Short names for types of lower layers.
type (
	Offset         = record.Offset
	TopicPartition = logfile.TopicPartition
)
