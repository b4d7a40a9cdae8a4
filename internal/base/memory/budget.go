package memory

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// A Budget gives each kind of work a share of a memory limit, so that one cannot starve another, and lends what is free.
type Budget struct {
	*ledger

	SmallRequests *Pool // requests up to 68 KiB that arrive in several reads
	Requests      *Pool // larger requests and HTTP bodies
	Replication   *Pool // responses to this node's fetchers
	Responses     *Pool // decoded requests, and responses until they are sent
	Fetches       *Pool // requests that wait for something else, and what connections hold. Nobody waits for it
	HTTPResponses *Pool // until they are sent
	Reports       *Pool // admin routes and the console
	PeerReports   *Pool // this node's part of a page of another node's console
	Lag           *Pool // measurements of group lag
	Schemas       *Pool // schemas that are being parsed and compared
	Codecs        *Pool // decompressors and compressors of clients' batches
	Windows       *Pool // large buffers of decompressors
}

// A ledger is what the pools of a budget have in common.
type ledger struct {
	limit    func() int64
	measured func() int64 // what the process was last seen to use
	claimed  atomic.Int64 // in all pools
}

// Limit returns the memory limit, which can change.
func (l *ledger) Limit() int64 { return l.limit() }

// ClaimMax is the size of the largest claim, and of the largest batch: a node may have to receive one while it replicates another.
func (l *ledger) ClaimMax() int64 { return l.limit() / 3 }

// RequestMax is the size of the largest request, which may have many batches.
func (l *ledger) RequestMax() int64 { return l.limit() / 2 }

// free returns the bytes that may be lent. It leaves a third of the limit for garbage and for shares that are still unused.
// A claim that was also measured counts twice, which can only delay work.
func (l *ledger) free() int64 { return l.limit()/3*2 - l.measured() - l.claimed.Load() }

// Process returns the budget that all nodes of this process share.
var Process = sync.OnceValue(func() *Budget {
	return newBudget(&ledger{limit: Limit, measured: func() int64 { return Live() + current().sockets }})
})

// NewBudget returns a budget for a fixed limit. It counts only its own claims.
func NewBudget(limit int64) *Budget {
	return newBudget(&ledger{limit: func() int64 { return limit }, measured: func() int64 { return 0 }})
}

func newBudget(l *ledger) *Budget {
	pool := func(name string, parts int64) *Pool {
		return &Pool{name: name, ledger: l, borrows: true, share: func() int64 { return l.limit() / parts }, claimMax: l.ClaimMax}
	}
	// Codecs only compute, so more than a few for each CPU gain nothing.
	cpus := int64(runtime.GOMAXPROCS(0))
	computing := func(name string, parts, perCPU int64) *Pool {
		return &Pool{name: name, ledger: l, share: func() int64 { return min(l.limit()/parts, cpus*perCPU) }, claimMax: l.ClaimMax}
	}
	b := &Budget{
		ledger:        l,
		SmallRequests: pool("small_requests", 32),
		Requests:      pool("requests", 8),
		Replication:   pool("replication", 10),
		Responses:     pool("responses", 16),
		Fetches:       pool("fetches", 8),
		HTTPResponses: pool("http_responses", 16),
		Reports:       pool("reports", 16),
		PeerReports:   pool("peer_reports", 32),
		Lag:           pool("lag", 32),
		Schemas:       pool("schemas", 16),
		Codecs:        computing("codecs", 32, 32<<20),
		Windows:       computing("windows", 16, 8<<20),
	}
	b.Requests.claimMax = l.RequestMax
	return b
}

// WithRequests returns a budget whose pool for large requests has a fixed size. It has the other pools in common with b.
func (b *Budget) WithRequests(capacity int64) *Budget {
	own := *b
	own.Requests = &Pool{
		name: b.Requests.name, ledger: b.ledger,
		share:    func() int64 { return capacity },
		claimMax: func() int64 { return max(capacity, b.RequestMax()) },
	}
	return &own
}

// Pools lists the pools.
func (b *Budget) Pools() []*Pool {
	return []*Pool{
		b.SmallRequests, b.Requests, b.Replication, b.Responses, b.Fetches, b.HTTPResponses,
		b.Reports, b.PeerReports, b.Lag, b.Schemas, b.Codecs, b.Windows,
	}
}
