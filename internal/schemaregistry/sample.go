package schemaregistry

import (
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/security/acl"
)

// sampledFieldBytes is about the size of a sampledField.
const sampledFieldBytes = 32

// A sample has copies of a batch's first keys and values, as many as the sampleQueue has room for. The mode count checks it after
// the append. keeps I12
type sample struct {
	topic      *checkedTopic
	key, value record.SchemaRule
	producer   acl.Session

	fields  []sampledField
	content []byte // the ID of each field, and then its Data if the id is in a header
	skipped int64

	queue *sampleQueue
	claim memory.Claim // as large as the room that the queue has granted
}

type sampledField struct {
	idBytes, dataBytes int
	isKey, inHeader    bool
	isTooLarge         bool // only the start of the id was copied
}

// makeRoom reports whether the sample can take a field of so many bytes. After one refusal, the rest of the batch is skipped.
func (s *sample) makeRoom(bytes int) bool {
	needed := int64(len(s.content) + bytes + (len(s.fields)+1)*sampledFieldBytes)
	switch {
	case s.skipped > 0:
		return false
	case needed <= s.claim.Bytes():
		return true
	}
	return s.queue.grow(s, max(needed, 2*s.claim.Bytes())) // as the slices do
}

// add copies a field, or counts it as skipped. isTooLarge means that refuse would not check it.
func (s *sample) add(field *record.SchemaField, isKey, isTooLarge bool) {
	id, data := field.ID, field.Data
	if isTooLarge {
		id = id[:min(len(id), record.SchemaIDBytesMax)]
	}
	if isTooLarge || !field.InHeader {
		data = nil
	}
	if (field.IsCut && !isTooLarge) || !s.makeRoom(len(id)+len(data)) {
		s.skipped++
		return
	}
	s.content = append(append(s.content, id...), data...)
	s.fields = append(s.fields, sampledField{len(id), len(data), isKey, field.InHeader, isTooLarge})
}

// all iterates over the fields.
func (s *sample) all(yield func(sampledField, *record.SchemaField) bool) {
	var field record.SchemaField
	rest := s.content
	for _, f := range s.fields {
		field = record.SchemaField{ID: rest[:f.idBytes], Data: rest[:f.idBytes], InHeader: f.inHeader, IsCut: f.isTooLarge}
		if rest = rest[f.idBytes:]; f.inHeader {
			field.Data, rest = rest[:f.dataBytes], rest[f.dataBytes:]
		}
		if !yield(f, &field) {
			return
		}
	}
}

// rewind drops the fields for another pass over the batch.
func (s *sample) rewind() { s.fields, s.content, s.skipped = s.fields[:0], s.content[:0], 0 }

// empty drops the fields, and gives their room back.
func (s *sample) empty() {
	s.queue.free(s)
	s.fields, s.content, s.skipped = nil, nil, 0
}
