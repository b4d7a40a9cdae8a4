package wire

import (
	"errors"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *Server) openConns() []*Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))
}

// CloseWithdrawn ends the connections whose login was withdrawn, and returns their number. It waits for no handler. keeps I13
func (s *Server) CloseWithdrawn() (count int) {
	for _, c := range s.openConns() {
		if !c.LoginWithdrawn() || c.session.withdrawn.Swap(true) {
			continue
		}
		count++
		if key := kmsg.Key(c.lastKey.Load()); key == kmsg.AlterUserSCRAMCredentials || key == kmsg.ExpireDelegationToken {
			time.AfterFunc(ownWithdrawalWait, c.closeUnanswered)
		} else {
			c.closeUnanswered()
		}
	}
	return count
}

// ownWithdrawalWait is the time in which a client that has withdrawn its own login gets the response to that request.
const ownWithdrawalWait = 2 * time.Second

func (c *Conn) closeUnanswered() {
	defer c.cancel() // afterwards, because a handler that is cancelled responds
	if err := c.hangUp(); err != nil {
		c.server.faults.log.Debug("cannot close a connection whose login was withdrawn", "error", err)
	}
}

// Disconnect ends the connections whose last request had none of the spared keys, and returns their number. It waits for no handler.
func (s *Server) Disconnect(spared ...int16) (count int) {
	for _, c := range s.openConns() {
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

// noteUpload says whether a produce request has arrived only in part.
func (c *Conn) noteUpload(unfinished bool) {
	if known := c.uploadBegan.Load() != 0; unfinished && !known {
		c.uploadBegan.Store(max(int64(c.server.clock()), 1))
	} else if known && !unfinished {
		c.uploadBegan.Store(0)
	}
}

// EndSlowUploads ends the connections on which one produce request has been arriving for longer than limit, and returns their number.
func (s *Server) EndSlowUploads(limit time.Duration) (count int) {
	for _, c := range s.openConns() {
		if began := c.uploadBegan.Load(); began != 0 && s.clock()-time.Duration(began) > limit {
			c.cancel()
			if c.hangUp() == nil {
				count++
			}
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
