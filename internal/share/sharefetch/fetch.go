package sharefetch

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/coordinator/share"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/share/sharepartition"
)

// fetch acquires records from the session's partitions, and waits up to MaxWait while there are too few.
func (c *call) fetch(conn context.Context) {
	s := c.s
	entries, news := c.admitted()
	last := news || c.Fetch.MaxWait <= 0 || len(entries) == 0
	if done, _ := c.pass(entries, last); done || last {
		return
	}
	c.Waits()
	waiter, timer := replica.NewWaiter(), time.NewTimer(c.Fetch.MaxWait)
	defer waiter.Stop()
	defer timer.Stop()
	for _, e := range entries {
		defer e.partition.watch(waiter.C)()
		if r := s.m.options.Replica(e.TopicID, e.Partition); r != nil {
			r.Watch(waiter)
		}
	}
	// The first pass here sees what changed before the watches began.
	for ended := s.ended; s.ended == ended && conn.Err() == nil; {
		done, unfinished := c.pass(entries, last)
		if done || last {
			return
		} else if unfinished {
			signal(waiter.C)
		}
		s.mu.Unlock()
		select {
		case <-waiter.C:
		case <-ended:
		case <-conn.Done():
		case <-timer.C:
			last = true
		case <-s.m.ctx.Done():
			last = true
		}
		s.mu.Lock()
	}
}

// admitted returns the entries to read. Each fetch starts with another, so that a busy partition starves none.
// news means that the client should hear of an error at once.
func (c *call) admitted() (entries []*entry, news bool) {
	s := c.s
	s.turn++
	for i := range s.entries {
		e := s.entries[(i+s.turn)%len(s.entries)]
		if !e.fetching {
			continue
		}
		if err := c.admit(e.TopicIDPartition); err != nil {
			news = c.fail(e, err) || news
			continue
		}
		if e.partition == nil {
			e.partition = s.m.use(share.Key{GroupID: s.group, TopicID: e.TopicID, Partition: e.Partition})
			e.partition.recheck()
		}
		if c.Epoch == openEpoch {
			c.result(e.TopicIDPartition) // the first response lists every partition
		}
		entries = append(entries, e)
	}
	return entries, news
}

// fail records an error, and reports whether the partition had none before.
func (c *call) fail(e *entry, err error) (news bool) {
	c.result(e.TopicIDPartition).FetchErr = err
	news, e.failing = !e.failing, true
	return news
}

// pass tries each partition once. done means that there is something to answer with. The last pass ignores MinBytes.
func (c *call) pass(entries []*entry, last bool) (done, unfinished bool) {
	f, m := c.Fetch, c.s.m
	bytesLeft := min(f.MaxBytes, m.limits.fetchBytes)
	if !last && !c.hasBytes(entries, min(f.MinBytes, bytesLeft)) {
		return false, false
	}
	d := sharepartition.Demand{Member: c.s.member, MaxRecords: f.MaxRecords, BatchSize: f.BatchSize, Strict: f.AcquireMode == RecordLimit}
	var v logView
	remoteDeadline := time.Now().Add(remoteWaitPerPass)
	for _, e := range entries {
		if !e.fetching || d.MaxRecords <= 0 { // another connection may have changed the session during the wait
			continue
		}
		v = logView{maxBytes: bytesLeft, first: d.MaxRecords == f.MaxRecords, remoteDeadline: remoteDeadline}
		acquired, err := e.partition.acquire(c.config, d, &v)
		if err != nil {
			done = c.fail(e, err) || done
			continue
		}
		if e.failing, unfinished = false, unfinished || v.unfinished; len(acquired) == 0 {
			continue
		}
		r := c.result(e.TopicIDPartition)
		r.FetchErr, r.Acquired, r.Records, done = nil, acquired, v.cursor, true
		bytesLeft -= v.cursor.Size
		for _, a := range acquired {
			d.MaxRecords -= a.Len()
		}
		if v.cursor.HoldsRemote() { // bounds the memory of a response
			break
		}
	}
	m.acquired.Add(f.MaxRecords - d.MaxRecords)
	return done, unfinished
}

func (c *call) hasBytes(entries []*entry, want int64) bool {
	for _, e := range entries {
		if want > 1 && e.fetching {
			want -= e.partition.backlog(c.config, want)
		}
	}
	return want <= 1
}
