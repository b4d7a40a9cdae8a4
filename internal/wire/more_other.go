//go:build !linux

package wire

import (
	"syscall"

	"github.com/quire-log/quire/internal/security/tlsio"
)

// sendMore writes to a socket. This system has no MSG_MORE.
func sendMore(fd int, p []byte) (int, error) { return syscall.Write(tlsio.Descriptor(fd), p) }
