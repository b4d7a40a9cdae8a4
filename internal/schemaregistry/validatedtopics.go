package schemaregistry

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/metadata"
)

const (
	// validatorBytesMax bounds the compiled schemas that a node keeps, by the memory that parsing them took.
	validatorBytesMax = 64 << 20
	// namedClientsMax bounds the clients that a Count names.
	namedClientsMax = 10
)

// A Count is what the mode count has found in the records that this node took for a topic.
type Count struct {
	Topic              string
	Invalid, Unchecked int64
	// Clients has the last invalid record of each of the latest clients, the newest first.
	Clients []Refusal
}

// A checkedTopic is a topic whose data this node checks. Topics share no validator, since that of a JSON Schema has a lock. keeps I11
type checkedTopic struct {
	id   [16]byte
	turn semaphore
	all  *checkedTopics
	// warnings limits those about batches without a verdict.
	warnings rate.Sometimes

	mu             lock.Mutex
	validators     map[*version]*validator
	validatorBytes int64
	count          Count
}

func (t *checkedTopic) cached(v *version) *validator {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.validators[v]
}

func (t *checkedTopic) keep(v *version, compiled *validator) {
	t.all.makeRoom(compiled.bytes)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.validators[v] = compiled
	t.validatorBytes += compiled.bytes
}

// makeRoom drops the validators of the topics that have the most, so that a costly schema displaces few others.
func (c *checkedTopics) makeRoom(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	held := map[*checkedTopic]int64{}
	for _, t := range c.byName {
		t.mu.Lock()
		held[t] = t.validatorBytes
		t.mu.Unlock()
	}
	kept := min(bytes, validatorBytesMax/2)
	for _, t := range slices.SortedFunc(maps.Keys(held), func(a, b *checkedTopic) int { return cmp.Compare(held[a], held[b]) }) {
		if kept += held[t]; kept > validatorBytesMax {
			t.mu.Lock()
			clear(t.validators)
			t.validatorBytes = 0
			t.mu.Unlock()
		}
	}
}

func (t *checkedTopic) add(found tally, example Refusal) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.count.Invalid += found.invalid
	t.count.Unchecked += found.unchecked
	if found.invalid == 0 {
		return
	}
	clients := []Refusal{example} // a new slice, because Status hands out the old one
	for _, other := range t.count.Clients {
		isSame := other.Producer.ClientID == example.Producer.ClientID && other.Producer.Host == example.Producer.Host
		if !isSame && len(clients) < namedClientsMax {
			clients = append(clients, other)
		}
	}
	t.count.Clients = clients
}

type checkedTopics struct {
	mu     lock.Mutex
	byName map[string]*checkedTopic
}

func (c *checkedTopics) get(img *metadata.Image, name string) *checkedTopic {
	var id [16]byte
	if t := img.Topic(name); t != nil {
		id = t.ID
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.byName[name]; t == nil || t.id != id {
		c.dropDeleted(img)
		c.byName[name] = &checkedTopic{
			id: id, turn: make(semaphore, 1), all: c, validators: map[*version]*validator{}, count: Count{Topic: name},
			warnings: rate.Sometimes{Interval: time.Minute},
		}
	}
	return c.byName[name]
}

// dropDeleted needs c.mu.
func (c *checkedTopics) dropDeleted(img *metadata.Image) {
	maps.DeleteFunc(c.byName, func(_ string, t *checkedTopic) bool { return img.TopicByID(t.id) == nil })
}

func (c *checkedTopics) counts(img *metadata.Image) (all []Count) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropDeleted(img)
	for _, t := range c.byName {
		t.mu.Lock()
		all = append(all, t.count)
		t.mu.Unlock()
	}
	slices.SortFunc(all, func(a, b Count) int { return strings.Compare(a.Topic, b.Topic) })
	return all
}
