// Package oserror recognizes the errors of sockets, pipes and full disks on every operating system.
//
// On Windows, constants such as syscall.ECONNREFUSED exist, but no system call returns them. So errors.Is compiles
// there and is never true. A lint rule refuses that comparison outside this package.
//
// Invariants:
//
//	I1. Each function accepts the POSIX constant on every system, because the in-memory network and disk return it.
package oserror

import (
	"errors"
	"slices"
	"syscall"
)

// Refused reports whether nothing listened at the dialed address.
func Refused(err error) bool { return is(err, syscall.ECONNREFUSED) }

// Reset reports whether the peer reset the connection.
func Reset(err error) bool { return is(err, syscall.ECONNRESET) }

// BrokenPipe reports whether a write failed because the reader of the pipe or socket had closed it.
func BrokenPipe(err error) bool { return is(err, syscall.EPIPE) }

// AddressInUse reports whether another socket has the address.
func AddressInUse(err error) bool { return is(err, syscall.EADDRINUSE) }

// NoSpace reports whether the disk is full or a quota is used up.
func NoSpace(err error) bool { return is(err, syscall.ENOSPC) || is(err, syscall.EDQUOT) }

// Text describes errno. The errors of this package get the same words on every system.
func Text(errno syscall.Errno) string {
	for posix, own := range native {
		if slices.Contains(own, errno) {
			return posix.Error()
		}
	}
	return errno.Error()
}

// keeps I1
func is(err error, posix syscall.Errno) bool {
	return errors.Is(err, posix) || slices.ContainsFunc(native[posix], func(own syscall.Errno) bool { return errors.Is(err, own) })
}
