package wire

import "golang.org/x/sys/unix"

// sendMore writes to a socket with MSG_MORE, so that the kernel joins the bytes with the next write.
func sendMore(fd int, p []byte) (int, error) {
	return unix.SendmsgN(fd, p, nil, nil, unix.MSG_MORE|unix.MSG_NOSIGNAL)
}
