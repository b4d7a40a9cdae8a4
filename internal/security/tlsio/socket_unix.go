//go:build unix

package tlsio

// A Descriptor names a socket in package syscall.
type Descriptor = int

// RawSockets reports whether sockets are non-blocking, so that plain system calls can read and write them.
const RawSockets = true
