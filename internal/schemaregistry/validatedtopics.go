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
	"github.com/quire-log/quire/internal/security/acl"
)

const (
	// validatorBytesMax bounds the compiled schemas that a node keeps, by the memory that parsing them took.
	validatorBytesMax = 64 << 20
	// namedClientsMax bounds the clients that a Count names.
	namedClientsMax = 10
)

// A Count is what the check of data has found in the records that this node got for a topic.
type Count struct {
	Topic string
	// The keys and values of the mode count. It has had no time for the skipped ones, and refuse would not get a verdict on the unchecked.
	Valid, Invalid, Unchecked, Skipped int64
	// Clients has the last invalid record of each of the latest clients, the newest first.
	Clients []Refusal
	// LastUnchecked is the last record without a verdict in either mode, or nil.
	LastUnchecked *Refusal
}

// Taken counts the keys and values that were not skipped.
func (c Count) Taken() int64 { return c.Valid + c.Invalid + c.Unchecked }

// A checkedTopic is a topic whose data this node checks. keeps I11
type checkedTopic struct {
	name            string
	id              [16]byte
	turn, compiling semaphore
	all             *checkedTopics
	// These limit the log lines about batches without a verdict, and about skipped records.
	warnings, skips rate.Sometimes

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

func (t *checkedTopic) noteUnchecked(reason string, producer acl.Session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.count.LastUnchecked = &Refusal{Topic: t.name, Reason: reason, Producer: producer, At: time.Now()}
}

func (t *checkedTopic) counted() Count {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.count
}

func (t *checkedTopic) add(found tally, producer acl.Session) {
	if found.uncheckedReason != "" { // an unavailable registry has its own finding
		t.noteUnchecked(found.uncheckedReason, producer)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.count.Valid += found.valid
	t.count.Skipped += found.skipped
	t.count.Invalid += found.invalid
	t.count.Unchecked += found.unchecked
	if found.invalid == 0 {
		return
	}
	example := Refusal{Topic: t.name, Reason: found.invalidReason, Producer: producer, At: time.Now()}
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
			name: name, id: id, turn: make(semaphore, turnsPerTopic()), compiling: make(semaphore, 1), all: c,
			warnings: rate.Sometimes{Interval: time.Minute}, skips: rate.Sometimes{Interval: time.Hour},
			validators: map[*version]*validator{}, count: Count{Topic: name},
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
		all = append(all, t.counted())
	}
	slices.SortFunc(all, func(a, b Count) int { return strings.Compare(a.Topic, b.Topic) })
	return all
}
