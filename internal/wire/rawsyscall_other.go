//go:build !linux

package wire

import (
	"syscall"

	"github.com/quire-log/quire/internal/security/tlsio"
)

func readSmall(fd int, p []byte) (int, error)  { return syscall.Read(tlsio.Descriptor(fd), p) }
func writeSmall(fd int, p []byte) (int, error) { return syscall.Write(tlsio.Descriptor(fd), p) }
