package record

// SchemaIDBytesMax is the length of the longest reference to a schema in Confluent's wire format: a version byte and a GUID.
const SchemaIDBytesMax = 17

// The headers in which a serializer may put a schema's id, instead of before the key or the value.
const (
	KeySchemaHeader   = "__key_schema_id"
	ValueSchemaHeader = "__value_schema_id"
)

// A SchemaRule is what a topic demands of its keys, or of its values. The zero value demands nothing.
type SchemaRule struct {
	Strategy string // the short name of the subject name strategy
	NeedsID  bool   // a record without a registered schema id is refused
	Data     DataRule
}

// A DataRule says what happens to a record whose data does not fit its schema.
type DataRule int8

const (
	IgnoreData DataRule = iota
	CountData
	RefuseData
)

// A SchemaCheck decides whether records fit the schemas that their topic demands.
type SchemaCheck interface {
	// Check returns why a record is refused, or "". The index 0 begins a pass over the batch, and there can be several.
	Check(index int32, key, value *SchemaField) (problem string)
	// Reserve reports whether the next record, which is large and compressed, is to be held in memory. If not, its fields are cut.
	Reserve(bytes int) bool
}

// A SchemaField is the key or the value of a record.
type SchemaField struct {
	Data []byte // nil if it is null
	// ID begins with the schema id, if there is one. It is Data, or with InHeader the last header for that id.
	ID       []byte
	InHeader bool
	// IsCut means that Data and ID may end after SchemaIDBytesMax bytes.
	IsCut bool
}

// schemaIDs are the arguments of a SchemaCheck.
type schemaIDs struct{ key, value SchemaField }

func (f *SchemaField) set(data []byte, isCut bool) {
	f.Data, f.ID, f.InHeader, f.IsCut = data, data, false, isCut
}

func (ids *schemaIDs) applyHeader(name, value []byte) {
	switch {
	case value == nil:
	case ids.key.Data != nil && string(name) == KeySchemaHeader:
		ids.key.ID, ids.key.InHeader = value, true
	case ids.value.Data != nil && string(name) == ValueSchemaHeader:
		ids.value.ID, ids.value.InHeader = value, true
	}
}

// read takes a well-formed record from its key on.
func (ids *schemaIDs) read(rest []byte) {
	field := func() []byte {
		size, n := varint32(rest)
		if rest = rest[n:]; size < 0 {
			return nil
		}
		content := rest[:size]
		rest = rest[size:]
		return content
	}
	ids.key.set(field(), false)
	ids.value.set(field(), false)
	count, n := varint32(rest)
	rest = rest[n:]
	for range count {
		ids.applyHeader(field(), field())
	}
}

// peekField copies enough of the next field to tell a schema's id, or the name of a header that has one.
func (w *window) peekField(size int32) []byte {
	if size < 0 {
		return nil
	}
	n := min(int(size), max(SchemaIDBytesMax, len(ValueSchemaHeader)+1))
	w.ensure(n) // if the input ends here, skipping the field fails
	return append([]byte{}, w.view[:min(n, len(w.view))]...)
}
