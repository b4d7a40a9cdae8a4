package erase

import (
	"context"
	"iter"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
)

// keySchemaBytesMax is far more than an id with Protobuf's message indexes takes.
const keySchemaBytesMax = 256

// A Tombstone is one that a client means to write after an erasure.
type Tombstone struct {
	Key []byte `json:"key"`
	// KeySchema is the header record.KeySchemaHeader of the key's last record that has one. A deserializer needs it to read the key.
	KeySchema []byte `json:"key_schema,omitempty"`
}

// A TombstoneCheck returns an error if the schema validation of a topic would refuse one of the keys, each with its KeySchema.
type TombstoneCheck func(ctx context.Context, topic string, keys iter.Seq2[[]byte, []byte]) error

func (q Query) tombstoneKeys(yield func(key, keySchema []byte) bool) {
	for _, t := range q.Tombstones {
		if !yield(t.Key, t.KeySchema) {
			return
		}
	}
}

// FoundKeys iterates over the digests in Keys, each with the schema header of its key.
func (c Copy) FoundKeys(yield func(_ erasedkeys.Digest, keySchema []byte) bool) {
	for i := range len(c.Keys) / erasedkeys.DigestSize {
		if !yield(erasedkeys.Digest(c.Keys[i*erasedkeys.DigestSize:]), c.KeySchemas[i]) {
			return
		}
	}
}
