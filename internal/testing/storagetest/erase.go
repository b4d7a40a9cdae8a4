package storagetest

import (
	"crypto/rand"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/storage"
)

// EraseRequest returns a request to erase keys up to the end of a log.
func EraseRequest(l *storage.Log, keys ...string) *erasedkeys.Request {
	end := erasedkeys.Position{Epoch: l.Epochs().Latest(), Offset: l.EndOffset()}
	r := &erasedkeys.Request{
		ID: strings.ToLower(rand.Text()), Salt: "salt", Ends: slices.Repeat([]erasedkeys.Position{end}, int(l.Partition().Partition)+1),
	}
	for _, key := range keys {
		d := erasedkeys.DigestOf(r.Salt, []byte(key))
		r.Digests = append(r.Digests, d[:]...)
	}
	return r
}
