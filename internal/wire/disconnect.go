package wire

import (
	"errors"
	"maps"
	"net"
	"slices"
)

// Disconnect ends the connections whose last request had none of the spared keys, and returns their number. It waits for no handler.
func (s *Server) Disconnect(spared ...int16) (count int) {
	s.mu.Lock()
	all := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	for _, c := range all {
		key := int16(c.lastKey.Load())
		if key == apiVersionsKey || slices.Contains(spared, key) { // the former has asked for nothing yet
			continue
		}
		c.cancel()
		if c.hangUp() == nil { // otherwise it has ended already
			count++
		}
	}
	return count
}

// hangUp shuts a socket down. Closing it would wait for a sendfile, which may wait for a disk.
func (c *Conn) hangUp() error {
	if socket, ok := c.nc.(*net.TCPConn); ok {
		return errors.Join(socket.CloseRead(), socket.CloseWrite())
	}
	return c.nc.Close()
}

// CountStaleAnswer returns how often handlers have called it for this connection.
func (c *Conn) CountStaleAnswer() int {
	c.staleAnswers++
	return int(c.staleAnswers)
}
