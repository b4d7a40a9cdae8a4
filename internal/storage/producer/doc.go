// Package producer tracks the idempotent and transactional producers of one log, and stores that state in snapshot files.
//
//	I1  Check changes nothing, and Apply checks nothing
//	I2  a snapshot plus the later batches gives the state at any offset
//	I3  a producer's last five batches are recognised as duplicates, and so are its last five of each of at least three earlier
//	    leader epochs; a snapshot without its window has only the last one
//	I4  a producer with an open transaction never expires
//
// The package never reads a .log file: the log passes it the batches.
package producer

import (
	"github.com/quire-log/quire/internal/record"
)

// Short names for types of lower layers.
type (
	Offset = record.Offset
)
