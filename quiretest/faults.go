package quiretest

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire"
	"github.com/quire-log/quire/internal/node/faults"
)

// A Fault delays or fails requests of clients. Requests between nodes are not affected.
//
// Faults combine. Their delays add up. Of those with Err or Disconnect that select the same partition, topic or group, the oldest
// applies, and the others wait for a later request.
type Fault struct {
	// API selects the requests. The zero value is kmsg.Produce.
	API kmsg.Key
	// Topic, if set, selects only requests that name the topic, or whose fetch or share session includes it. Err then
	// hits only that topic. Delay and Disconnect hit the whole request, which has only one response.
	Topic string
	// ClientID and Node, if set, select only one client's requests, and only requests to one node.
	ClientID string
	Node     int
	// Times is how many requests the fault applies to. With 0, it applies until it is removed.
	Times int

	// Delay holds back the request, and the later requests on its connection.
	Delay time.Duration
	// Err answers with this error. If the response has no field for it, the connection is closed.
	Err *kerr.Error
	// Disconnect closes the connection instead of answering. It takes precedence over Err.
	Disconnect bool
	// AfterHandling lets the request take effect first, so that only its response is delayed, replaced or lost.
	AfterHandling bool

	// Partition and Group, if set, select as Topic does. Write a partition as new(2).
	Partition *int
	Group     string
}

// Faults is a set of faults that a test can change while nodes run. The zero value is an empty set. It is safe for
// concurrent use.
type Faults struct{ set faults.Set }

// An Injection is a fault that was added to a set.
type Injection struct{ injection *faults.Injection }

// WithFaults applies the faults in f to the requests of clients. When the test ends, it logs those that were never hit.
func WithFaults(f *Faults) Option {
	return func(o *quire.Options) { o.TestHooks.InjectFrom(&f.set) }
}

// Inject adds a fault for requests that arrive from now on.
func (f *Faults) Inject(fault Fault) *Injection { return &Injection{f.set.Inject(faults.Fault(fault))} }

// Clear removes all faults, and ends their delays.
func (f *Faults) Clear() { f.set.Reset(0) }

// reportUnhit logs the faults that have hit no request, unless that has been done.
func reportUnhit(t testing.TB, sets []*faults.Set) {
	t.Helper()
	for _, set := range sets {
		for _, warning := range set.Unhit(0) {
			t.Logf("warning: %s", warning)
		}
	}
}

// Hits returns the number of requests that the fault has applied to.
func (i *Injection) Hits() int { return i.injection.Hits() }

// Remove ends the fault, unless it has ended. A request that is already being delayed waits out its delay.
func (i *Injection) Remove() { i.injection.Remove() }
