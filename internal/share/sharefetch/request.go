package sharefetch

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/share/sharepartition"
	"github.com/quire-log/quire/internal/storage"
)

func hasPartition(t *metadata.Topic, id kmeta.TopicIDPartition) bool {
	return id.Partition >= 0 && int(id.Partition) < len(t.Partitions)
}

// A Request is a ShareFetch or a ShareAcknowledge. Nothing of it is kept.
type Request struct {
	Group, Member string
	Epoch         int32
	Renew         bool // IsRenewAck
	Partitions    []PartitionRequest
	Fetch         *Fetch // nil for ShareAcknowledge
	// MayRead reports whether the client may read a topic.
	MayRead func(topic string) bool
	// Waits is called before the request waits for records or for the share coordinator.
	Waits func()
}

// A PartitionRequest carries acknowledgements. In a fetch it also adds its partition to the session.
type PartitionRequest struct {
	kmeta.TopicIDPartition
	Acks []sharepartition.Ack
}

// The acquire modes of a Fetch.
const (
	BatchOptimized int8 = iota
	RecordLimit         // MaxRecords is a strict limit
)

// Fetch is the part of a request that only ShareFetch has.
type Fetch struct {
	MaxWait               time.Duration
	MinBytes, MaxBytes    int64
	MaxRecords, BatchSize int64
	AcquireMode           int8
	Forget                []kmeta.TopicIDPartition
}

// A Response must be released after its records are sent.
type Response struct {
	LockDuration time.Duration
	// Topics has one list for each topic, sorted by partition.
	Topics [][]*PartitionResponse
}

// A PartitionResponse is the outcome for one partition.
type PartitionResponse struct {
	kmeta.TopicIDPartition
	FetchErr, AckErr error
	Acquired         []sharepartition.Range
	Records          *storage.Cursor // nil if nothing was acquired

	acks []sharepartition.Ack
}

// Release lets go of the segment files.
func (r Response) Release() {
	for _, t := range r.Topics {
		for _, p := range t {
			if p.Records != nil {
				p.Records.Release()
			}
		}
	}
}

// A call is a request in progress.
type call struct {
	*Request
	s       *session
	config  groupConfig
	results map[kmeta.TopicIDPartition]*PartitionResponse
}

// Handle applies a request's acknowledgements and then acquires records. conn ends with the client's connection.
// An error refuses the whole request.
func (m *Manager) Handle(conn context.Context, r *Request) (Response, error) {
	s, err := m.session(conn, r)
	if err == kerr.ShareSessionLimitReached { // the wait slows down the client's retries
		r.Waits()
		select {
		case <-time.After(r.Fetch.MaxWait): // a session may have ended meanwhile, such as that of this client's last connection
			r.Fetch.MaxWait = 0
			s, err = m.session(conn, r)
		case <-conn.Done():
		case <-m.ctx.Done():
		}
	}
	if err != nil {
		return Response{}, err
	}
	defer s.mu.Unlock()
	c := call{r, s, m.configOf(r.Group), map[kmeta.TopicIDPartition]*PartitionResponse{}}
	c.acknowledge()
	if r.Epoch == closeEpoch {
		s.close()
	} else if r.Fetch != nil {
		if s.update(r); !r.Renew {
			c.fetch(conn)
		}
	}
	s.trim()
	return c.response(), nil
}

func (c *call) result(id kmeta.TopicIDPartition) *PartitionResponse {
	if c.results[id] == nil {
		c.results[id] = &PartitionResponse{TopicIDPartition: id}
	}
	return c.results[id]
}

func (c *call) response() Response {
	r := Response{LockDuration: c.config.LockDuration}
	all := slices.SortedFunc(maps.Values(c.results), func(a, b *PartitionResponse) int {
		return cmp.Or(bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
	})
	for first, i := 0, 1; i <= len(all); i++ {
		if i == len(all) || all[i].TopicID != all[first].TopicID {
			r.Topics, first = append(r.Topics, all[first:i]), i
		}
	}
	return r
}

// admit checks that a partition exists, that the client may read it, and that this broker leads it.
func (c *call) admit(id kmeta.TopicIDPartition) error {
	o := &c.s.m.options
	switch t := o.Image().TopicByID(id.TopicID); {
	case t == nil:
		return kerr.UnknownTopicID
	case !c.MayRead(t.Name):
		return kerr.TopicAuthorizationFailed
	case !hasPartition(t, id):
		return kerr.UnknownTopicOrPartition
	}
	if r := o.Replica(id.TopicID, id.Partition); r != nil {
		return r.CheckLeader(-1)
	}
	return kerr.NotLeaderForPartition
}

func (c *call) acknowledge() {
	for _, p := range c.Partitions {
		if len(p.Acks) > 0 || c.Fetch == nil {
			r := c.result(p.TopicIDPartition)
			r.acks = append(r.acks, p.Acks...)
		}
	}
	var valid []*PartitionResponse
	for id, r := range c.results {
		if r.AckErr = cmp.Or(c.admit(id), sharepartition.Validate(r.acks, c.Renew)); r.AckErr != nil || len(r.acks) == 0 {
			continue
		}
		if e := c.s.byID[id]; e == nil || e.partition == nil {
			r.AckErr = errNotLoaded
		} else {
			valid = append(valid, r)
		}
	}
	if len(valid) > 0 {
		c.Waits()
	}
	inParallel(valid, func(r *PartitionResponse) {
		r.AckErr = c.s.byID[r.TopicIDPartition].partition.acknowledge(c.config, c.s.member, r.acks)
	})
}
