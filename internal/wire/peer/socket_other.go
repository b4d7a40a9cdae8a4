//go:build !linux

package peer

import (
	"syscall"
	"time"
)

func limitRetransmission(time.Duration) func(network, address string, c syscall.RawConn) error {
	return nil
}
