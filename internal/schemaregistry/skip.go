package schemaregistry

import (
	"encoding/json"
	"math"
	"time"

	"github.com/quire-log/quire/internal/record"
)

const (
	// skippedIDsSubject is in the key of the highest id that no context may give. 0.6.0 applies it to the default context.
	skippedIDsSubject = "__all" + lastIDSubject
	// skippedIDs is more than another cluster registers after its last record that was copied.
	skippedIDs = 1_000_000
)

// An IDSkip makes a registry leave out the ids that another cluster may have given, of whose topic it has a copy.
type IDSkip struct {
	highest int32
	// Done means that the last record that was seen is such a skip.
	Done bool
}

// See takes each record of the copy. It ignores one that the registry cannot read.
func (s *IDSkip) See(r *record.Record) {
	var k key
	var v lastIDValue
	readable := json.Unmarshal(r.Key, &k) == nil && json.Unmarshal(r.Value, &v) == nil
	s.Done = readable && k.Type == noopKey && k.Subject == skippedIDsSubject
	if v.ID < math.MaxInt32-2*skippedIDs { // one imported id must not use up all contexts
		s.highest = max(s.highest, v.ID)
	}
}

// Batch returns what must be appended at an offset, before the registry writes again.
func (s *IDSkip) Batch(offset int64) (record.Batch, error) {
	k, v, err := change{key{Type: noopKey, Subject: skippedIDsSubject}, lastIDValue{s.highest + skippedIDs}}.encode()
	if err != nil {
		return nil, err
	}
	b := record.NewBuilder()
	b.BaseOffset = record.Offset(offset)
	b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Key: k, Value: v})
	return b.Batch(nil)
}
