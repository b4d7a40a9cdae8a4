package serde

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// FieldOf returns the key or the value of a record.
func FieldOf(r *kgo.Record, isKey bool) Field {
	f := Field{Topic: r.Topic, Data: r.Value, Key: r.Key, IsKey: isKey}
	if isKey {
		f.Data = r.Key
	}
	for _, h := range r.Headers {
		if h.Key == SchemaHeader(isKey) {
			f.Header = h.Value
		}
	}
	return f
}

// PutInto makes f the key or the value of a record, with its header. It changes no memory that the record has pointed to.
func (f Field) PutInto(r *kgo.Record) {
	if f.IsKey {
		r.Key = f.Data
	} else {
		r.Value = f.Data
	}
	isSchemaHeader := func(h kgo.RecordHeader) bool { return h.Key == SchemaHeader(f.IsKey) }
	i := slices.IndexFunc(r.Headers, isSchemaHeader)
	if i < 0 {
		return
	}
	if r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), isSchemaHeader); f.Header != nil {
		r.Headers = slices.Insert(r.Headers, i, kgo.RecordHeader{Key: SchemaHeader(f.IsKey), Value: f.Header})
	}
}

// Name is "key" or "value".
func (f Field) Name() string {
	if f.IsKey {
		return "key"
	}
	return "value"
}

// Subject is the subject that the keys or the values of a topic have by default.
func (f Field) Subject(topic string) string { return topic + "-" + f.Name() }

// withID returns a field that names another schema, in the same place as before.
func (f Field) withID(id int) Field {
	prefix := binary.BigEndian.AppendUint32(make([]byte, 1, idPrefixBytes), uint32(id))
	if _, rest, inHeader := readSchemaRef(f.Header); inHeader {
		f.Header = slices.Concat(prefix, rest)
	} else if _, rest, inData := readSchemaRef(f.Data); inData {
		f.Data = slices.Concat(prefix, rest)
	}
	return f
}

// mayBeNumber reports whether a field may be a 64-bit number, which begins as a schema id does.
func (f Field) mayBeNumber() bool { return f.Header == nil && len(f.Data) == 8 }
