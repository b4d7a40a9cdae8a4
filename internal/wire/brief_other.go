//go:build !linux

package wire

import (
	"syscall"

	"github.com/quire-log/quire/internal/security/tlsio"
)

func readBrief(fd int, p []byte) (int, error)  { return syscall.Read(tlsio.Descriptor(fd), p) }
func writeBrief(fd int, p []byte) (int, error) { return syscall.Write(tlsio.Descriptor(fd), p) }
