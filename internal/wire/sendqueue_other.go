//go:build !linux

package wire

import "syscall"

// Only Linux counts a socket's queue towards a memory limit, so the queue is neither limited nor examined here.

func limitUnsent(syscall.RawConn, int) error { return nil }

func hasQueuedBytes(syscall.RawConn) bool { return false }

func acknowledgedBytes(syscall.RawConn) (bytes uint64, known bool) { return 0, false }
