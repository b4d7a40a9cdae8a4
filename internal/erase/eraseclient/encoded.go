package eraseclient

import (
	"bytes"
	"context"
	"fmt"

	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/serde"
)

// The brokers know a key only by the hash of its bytes. So for keys that are not text, the client reads the topic as quire consume
// does, and erases the bytes of each key that decodes to a wanted one.

// HasEncodedKeys reports whether the result of Count calls for a KeySearch.
func HasEncodedKeys(counted map[int32]erase.Copy) bool {
	for _, c := range counted {
		if !c.TextKeys {
			return true
		}
	}
	return false
}

// A Form is one way in which records have a key.
type Form struct {
	Bytes []byte
	Key   int // its index among the wanted keys
}

// A KeySearch finds the encoded forms of keys.
type KeySearch struct {
	Forms []Form
	// Undecoded is why the first key that names a schema could not be decoded.
	Undecoded error

	topic    string
	registry *serde.Registry
	wanted   map[string]int
	seen     map[string]bool // the bytes of the wanted keys, and of their forms
}

// NewKeySearch takes a nil registry if there is none.
func NewKeySearch(topic string, registry *serde.Registry, keys [][]byte) *KeySearch {
	s := &KeySearch{topic: topic, registry: registry, wanted: map[string]int{}, seen: map[string]bool{}}
	for i, key := range keys {
		s.wanted[string(key)], s.seen[string(key)] = i, true
	}
	return s
}

// Skip leaves out the forms that are known already.
func (s *KeySearch) Skip(known []Form) {
	for _, f := range known {
		s.seen[string(f.Bytes)] = true
	}
}

// See takes each record of the topic but the transaction markers, also an aborted one.
func (s *KeySearch) See(ctx context.Context, r *record.Record) error {
	f := serde.Field{Topic: s.topic, Data: r.Key, Key: r.Key, IsKey: true}
	for _, h := range r.Headers {
		if h.Key == record.KeySchemaHeader {
			f.Header = h.Value
		}
	}
	if s.seen[string(r.Key)] || !f.IsEncoded() {
		return nil
	}
	decoded := s.registry.Decode(ctx, f, serde.Auto)
	if decoded.Unavailable() {
		return decoded.Err
	}
	if decoded.BySchema() && decoded.Err != nil && s.Undecoded == nil {
		s.Undecoded = decoded.Err
	}
	for _, text := range decoded.Texts() {
		if key, isWanted := s.wanted[string(text)]; isWanted && !s.seen[string(r.Key)] {
			s.seen[string(r.Key)], s.Forms = true, append(s.Forms, Form{bytes.Clone(r.Key), key})
		}
	}
	if len(s.seen) > erasedkeys.KeysMax {
		return fmt.Errorf("with their encoded forms, the keys are more than %d: erase fewer at a time", erasedkeys.KeysMax)
	}
	return nil
}
