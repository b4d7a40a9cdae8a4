package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/node/faults"
)

const (
	// faultsMax bounds the faults whose hits can be read. The oldest removed one makes room for a new one.
	faultsMax = 10_000
	delayMax  = 24 * time.Hour
)

// A faultSpec is a faults.Fault as the routes take it.
type faultSpec struct {
	API           string `json:"api,omitempty" zero:"refused"` // by default Produce
	Topic         string `json:"topic,omitempty" zero:"refused"`
	Partition     *int   `json:"partition,omitempty"`
	Group         string `json:"group,omitempty" zero:"refused"`
	ClientID      string `json:"clientId,omitempty" zero:"refused"`
	Node          int    `json:"node,omitempty" zero:"refused"`
	Times         int    `json:"times,omitempty"`
	DelayMs       int64  `json:"delayMs,omitempty"`
	Error         string `json:"error,omitempty"`
	Disconnect    bool   `json:"disconnect,omitempty"`
	AfterHandling bool   `json:"afterHandling,omitempty"`
}

// A faultState is what the routes say of a fault.
type faultState struct {
	ID   int `json:"id"`
	Hits int `json:"hits"`
	faultSpec
}

func (s faultSpec) parse() (f faults.Fault, err error) {
	switch {
	case s.Times < 0:
		return f, fmt.Errorf("times is %d: expected a count, or 0 for every request", s.Times)
	case s.DelayMs < 0 || s.DelayMs > delayMax.Milliseconds():
		return f, fmt.Errorf("the delay is %d ms: expected 0 to %d", s.DelayMs, delayMax.Milliseconds())
	case s.DelayMs == 0 && s.Error == "" && !s.Disconnect:
		return f, errors.New("the fault does nothing: give it a delay, an error or a disconnect")
	}
	f = faults.Fault{
		Topic: s.Topic, Partition: s.Partition, Group: s.Group, ClientID: s.ClientID, Node: s.Node, Times: s.Times,
		Delay: time.Duration(s.DelayMs) * time.Millisecond, Disconnect: s.Disconnect, AfterHandling: s.AfterHandling,
	}
	if f.API, err = findAPI(cmp.Or(s.API, kmsg.Produce.Name())); err == nil && s.Error != "" {
		f.Err, err = findError(s.Error)
	}
	return f, cmp.Or(err, f.Check())
}

// A faultList keeps the injected faults for the routes, also after their removal.
type faultList struct {
	set *faults.Set

	mu  sync.Mutex     // guards all, and the removed field of each
	all []*listedFault // by id
}

type listedFault struct {
	spec    faultSpec
	removed bool
	*faults.Injection
}

func (f *listedFault) state() faultState { return faultState{f.ID, f.Hits(), f.spec} }

func (c *control) addFault(_ context.Context, spec faultSpec) (any, error) {
	fault, err := spec.parse()
	if err == nil && spec.Node != 0 {
		err = c.checkNodes(spec.Node)
	}
	if err != nil {
		return nil, err
	}
	spec.API = faults.APIName(fault.API)
	l := &c.faults
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.all) == faultsMax {
		oldest := slices.IndexFunc(l.all, func(f *listedFault) bool { return f.removed })
		if oldest < 0 {
			return nil, fmt.Errorf("there are %d faults: remove some", faultsMax)
		}
		l.all = slices.Delete(l.all, oldest, oldest+1)
	}
	added := &listedFault{spec: spec, Injection: l.set.Inject(fault)}
	l.all = append(l.all, added)
	return added.state(), nil
}

// faultStates is the response that lists the faults.
type faultStates struct {
	Faults []faultState `json:"faults"`
}

func (l *faultList) showAll(*http.Request) (any, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	states := faultStates{[]faultState{}}
	for _, f := range l.all {
		if !f.removed {
			states.Faults = append(states.Faults, f.state())
		}
	}
	return states, nil
}

// find returns the fault that a request names. mu is held.
func (l *faultList) find(r *http.Request) (*listedFault, error) {
	i := slices.IndexFunc(l.all, func(f *listedFault) bool { return strconv.Itoa(f.ID) == r.PathValue("id") })
	if i < 0 {
		return nil, fmt.Errorf("there is no fault %q", r.PathValue("id"))
	}
	return l.all[i], nil
}

func (l *faultList) show(r *http.Request) (any, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f, err := l.find(r)
	if err != nil {
		return nil, err
	}
	return f.state(), nil
}

// remove returns the fault's last state.
func (l *faultList) remove(r *http.Request) (any, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f, err := l.find(r)
	if err != nil {
		return nil, err
	}
	f.Remove()
	f.removed = true
	return f.state(), nil
}

func (l *faultList) removeAll(*http.Request) (any, error) {
	l.removeAfter(0)
	return done{}, nil
}

// removeAfter removes the faults with ids above afterID.
func (l *faultList) removeAfter(afterID int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.all {
		if f.ID > afterID && !f.removed {
			f.Remove()
			f.removed = true
		}
	}
}
