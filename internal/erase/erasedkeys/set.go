package erasedkeys

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/quire-log/quire/internal/metadata"
)

// A Set is the requests that apply to one topic. It is immutable. The nil Set is empty.
type Set struct {
	requests    []*Request
	fingerprint string
	index       func() *index // built on first use, since most brokers never filter for an old request
}

type index struct {
	salts []string
	keys  map[Digest][]*Request
}

// NewSet returns nil if there is no request.
func NewSet(requests ...*Request) *Set {
	if len(requests) == 0 {
		return nil
	}
	ids := sha256.New()
	for _, r := range requests {
		ids.Write([]byte(r.ID + "\n"))
	}
	return &Set{requests, hex.EncodeToString(ids.Sum(nil)[:16]), sync.OnceValue(func() *index { return newIndex(requests) })}
}

func newIndex(requests []*Request) *index {
	x := &index{keys: map[Digest][]*Request{}}
	for _, r := range requests {
		if !slices.Contains(x.salts, r.Salt) {
			x.salts = append(x.salts, r.Salt)
		}
		alone := []*Request{r}
		for d := range slices.Chunk(r.Digests, DigestSize) {
			if others := x.keys[Digest(d)]; others == nil {
				x.keys[Digest(d)] = alone
			} else {
				x.keys[Digest(d)] = append(slices.Clip(others), r)
			}
		}
	}
	return x
}

// Fingerprint returns a hash of the ids of the set's requests, or "" for the empty set.
func (s *Set) Fingerprint() string {
	if s == nil {
		return ""
	}
	return s.fingerprint
}

// Unbounded returns a set with the same keys that covers every batch.
func (s *Set) Unbounded() *Set {
	if s == nil {
		return nil
	}
	var all []*Request
	for _, r := range s.requests {
		all = append(all, r.Unbounded())
	}
	return NewSet(all...)
}

// Covers reports whether any request covers a batch that begins at a position. If none does, none covers a later batch.
func (s *Set) Covers(partition int32, at Position) bool {
	if s != nil {
		for _, r := range slices.Backward(s.requests) {
			if r.covers(partition, at) {
				return true
			}
		}
	}
	return false
}

// Erases reports whether a request erases a key from a batch that begins at a position.
func (s *Set) Erases(partition int32, at Position, key []byte) bool {
	if s == nil || key == nil {
		return false
	}
	x := s.index()
	return slices.ContainsFunc(x.salts, func(salt string) bool {
		return slices.ContainsFunc(x.keys[DigestOf(salt, key)], func(r *Request) bool { return r.covers(partition, at) })
	})
}

// MayCover reports whether a request may cover a batch of a segment. It is for a segment whose first leader epoch is not known
// exactly: the first batch has first.Offset, and first.Epoch or an earlier epoch.
func (s *Set) MayCover(partition int32, first Position) bool {
	if s == nil {
		return false
	}
	return s.Covers(partition, first) || slices.ContainsFunc(s.requests, func(r *Request) bool {
		return int(partition) < len(r.Ends) && first.Offset < r.Ends[partition].Offset
	})
}

// A Registry is all requests of a cluster. It is immutable.
type Registry struct {
	Requests []*Request // oldest first
	sets     map[[16]byte]*Set
	configs  map[string]string // the configs from which LoadRegistry parsed Requests
}

// LoadRegistry parses the requests in the cluster's default broker configs. last is the previous result, or nil. If the requests have
// not changed, LoadRegistry returns last, so that the logs keep their filters. With an error, it still returns the valid requests.
func LoadRegistry(defaults map[string]string, last *Registry) (*Registry, error) {
	configs := maps.Clone(defaults)
	maps.DeleteFunc(configs, func(key, _ string) bool { return !strings.HasPrefix(key, metadata.ErasePrefix) })
	if last != nil && maps.Equal(last.configs, configs) {
		return last, nil
	}
	requests, err := Parse(metadata.ErasePrefix, configs)
	registry := NewRegistry(requests)
	registry.configs = configs
	return registry, err
}

// NewRegistry indexes requests by topic.
func NewRegistry(requests []*Request) *Registry {
	byTopic := map[[16]byte][]*Request{}
	for _, r := range requests {
		byTopic[r.TopicID] = append(byTopic[r.TopicID], r)
	}
	g := &Registry{Requests: requests, sets: map[[16]byte]*Set{}}
	for id, own := range byTopic {
		g.sets[id] = NewSet(own...)
	}
	return g
}

// Of returns the requests of a topic.
func (g *Registry) Of(topicID [16]byte) *Set { return g.sets[topicID] }

// ForRestore returns the requests to apply to the batches of a backup, with the offsets and leader epochs that they have in the backup.
// Requests for the source topic apply up to their end positions. A request for another topic with one of the names applies to all
// batches if the backup is older than the request, because that topic may have been restored from the same backup. So does a request
// for a topic that has replaced the source.
func (g *Registry) ForRestore(source [16]byte, backupTime int64, names ...string) *Set {
	var apply []*Request
	for _, r := range g.Requests {
		if r.TopicID == source {
			apply = append(apply, r)
		} else if backupTime <= r.Time && (slices.Contains(names, r.Topic) || slices.Contains(r.Replaces, source)) {
			apply = append(apply, r.Unbounded())
		}
	}
	if own := g.Of(source); own == nil || len(own.requests) != len(apply) {
		return NewSet(apply...)
	}
	return g.Of(source)
}
