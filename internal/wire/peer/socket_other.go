//go:build !linux

package peer

import (
	"syscall"
	"time"
)

func limitRetransmission(syscall.RawConn, time.Duration) error { return nil }
