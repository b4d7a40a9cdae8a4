package memory

import (
	"runtime"
	"sync"
)

// A Budget divides two thirds of a memory limit into pools, so that one kind of work cannot starve another.
// The rest is for stored state, oversized claims and garbage.
type Budget struct {
	Limit int64

	SmallRequests *Pool // requests up to 68 KiB that arrive in several reads
	Requests      *Pool // larger requests and HTTP bodies
	Responses     *Pool // decoded requests, and responses until they are sent
	Fetches       *Pool // fetches that wait for records, and TLS batches. Both only save CPU time, so nobody waits for it
	HTTPResponses *Pool // until they are sent
	Reports       *Pool // admin routes and the console
	PeerReports   *Pool // this node's part of a page of another node's console
	Lag           *Pool // measurements of group lag
	Schemas       *Pool // schemas that are being parsed and compared
	Codecs        *Pool // decompressors and compressors of clients' batches
	Windows       *Pool // large buffers of decompressors
}

// Process returns the budget that all nodes of this process share.
var Process = sync.OnceValue(func() *Budget { return NewBudget(Limit()) })

// NewBudget returns a budget for a memory limit.
func NewBudget(limit int64) *Budget {
	b := &Budget{Limit: limit}
	pool := func(name string, capacity int64) *Pool { return NewPool(name, capacity, b.ClaimMax()) }
	b.SmallRequests = pool("small_requests", limit/32)
	b.Requests = pool("requests", limit/8)
	b.Responses = pool("responses", limit/16)
	b.Fetches = pool("fetches", limit/10)
	b.HTTPResponses = pool("http_responses", limit/16)
	b.Reports = pool("reports", limit/16)
	b.PeerReports = pool("peer_reports", limit/32)
	b.Lag = pool("lag", limit/32)
	b.Schemas = pool("schemas", limit/16)

	// Codecs only compute, so more than a few for each CPU gain nothing.
	cpus := int64(runtime.GOMAXPROCS(0))
	b.Codecs = pool("codecs", min(limit/32, cpus*(32<<20)))
	b.Windows = pool("windows", min(limit/16, cpus*(8<<20)))
	return b
}

// ClaimMax is the size of the largest claim.
func (b *Budget) ClaimMax() int64 { return b.Limit / 4 }

// WithRequests returns a budget that has its own pool for large requests, and shares the others with b.
func (b *Budget) WithRequests(capacity int64) *Budget {
	own := *b
	own.Requests = NewPool(b.Requests.name, capacity, max(capacity, b.ClaimMax()))
	return &own
}

// Pools lists the pools.
func (b *Budget) Pools() []*Pool {
	return []*Pool{
		b.SmallRequests, b.Requests, b.Responses, b.Fetches, b.HTTPResponses,
		b.Reports, b.PeerReports, b.Lag, b.Schemas, b.Codecs, b.Windows,
	}
}
