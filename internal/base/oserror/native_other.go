//go:build !windows

package oserror

import "syscall"

// native is empty, because these systems return the POSIX constants.
var native map[syscall.Errno][]syscall.Errno
