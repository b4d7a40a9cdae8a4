package tlsio

import "syscall"

// A Descriptor names a socket in package syscall.
type Descriptor = syscall.Handle

// RawSockets is false, because sockets use overlapped I/O, which only package net can drive.
const RawSockets = false
