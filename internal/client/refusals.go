package client

import (
	"context"
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Refusals keeps the reasons that brokers give for refusing the batches of one topic. franz-go passes on only the error code,
// so they are read from its connections. The zero value is ready.
type Refusals struct {
	mu      sync.Mutex
	reasons map[int32]Refusal // by partition
}

// A Refusal is a broker's reason for refusing a batch.
type Refusal struct {
	Reason string
	// NamesRecord means that the reason is about the record with this index in the batch.
	NamesRecord bool
	Index       int
}

// Of returns a partition's first refusal that names a record, since no retry follows that one. Without one it returns the last, if any.
func (r *Refusals) Of(partition int32) Refusal {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.reasons[partition]
}

// Watch returns a dialer whose connections report to r.
func (r *Refusals) Watch(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &refusalConn{Conn: conn, refusals: r}, nil
	}
}

// note takes the reasons from a Produce response without its length. franz-go reports a response that cannot be read.
func (r *Refusals) note(frame []byte, version int16) {
	resp := kmsg.ProduceResponse{Version: version}
	header := 4 // the correlation id
	if resp.IsFlexible() {
		header++ // no tagged fields
	}
	if len(frame) < header || resp.ReadFrom(frame[header:]) != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reasons == nil {
		r.reasons = map[int32]Refusal{}
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			reason, refusal := p.ErrorMessage, Refusal{NamesRecord: len(p.ErrorRecords) > 0}
			if refusal.NamesRecord {
				reason, refusal.Index = p.ErrorRecords[0].ErrorMessage, int(p.ErrorRecords[0].RelativeOffset)
			}
			if reason != nil && !r.reasons[p.Partition].NamesRecord {
				refusal.Reason = *reason
				r.reasons[p.Partition] = refusal
			}
		}
	}
}

// A refusalConn copies Produce responses, and changes no byte. franz-go writes a request in one Write, and never has a Produce
// request and one of another kind in flight on the same connection.
type refusalConn struct {
	net.Conn
	refusals *Refusals
	version  atomic.Int32 // of the last request if that was Produce, and otherwise 0. Version 0 has no reasons
	partial  []byte       // the beginning of a response, whose size franz-go bounds
}

func (c *refusalConn) Write(p []byte) (int, error) {
	var version uint16
	if len(p) >= requestHeaderMin && kmsg.Key(binary.BigEndian.Uint16(p[requestKeyAt:])) == kmsg.Produce {
		version = binary.BigEndian.Uint16(p[requestVersionAt:])
	}
	c.version.Store(int32(version))
	return c.Conn.Write(p)
}

func (c *refusalConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	version := int16(c.version.Load())
	if version == 0 {
		return n, err
	}
	c.partial = append(c.partial, p[:n]...)
	for len(c.partial) >= 4 {
		end := 4 + int64(binary.BigEndian.Uint32(c.partial))
		if int64(len(c.partial)) < end {
			break
		}
		c.refusals.note(c.partial[4:end], version)
		c.partial = c.partial[end:]
	}
	return n, err
}
