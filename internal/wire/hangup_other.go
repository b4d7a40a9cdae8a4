//go:build !linux

package wire

import "syscall"

// hungUp cannot tell on this system. A closed connection is noticed when its response is written.
func hungUp(syscall.RawConn) bool { return false }
