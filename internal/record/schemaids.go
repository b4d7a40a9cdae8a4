package record

// SchemaIDBytesMax is the length of the longest reference to a schema in Confluent's wire format: a version byte and a GUID.
const SchemaIDBytesMax = 17

// The headers in which a serializer may put a schema's id, instead of before the key or the value.
const (
	KeySchemaHeader   = "__key_schema_id"
	ValueSchemaHeader = "__value_schema_id"
)

// A SchemaCheck decides whether records name the schemas that their topic demands.
type SchemaCheck interface {
	// Check returns why a record is refused, or "". key and value are where each would have its schema id: in its last header for that,
	// or else at its start. They may be cut after SchemaIDBytesMax bytes, and are nil for a null key or value.
	Check(key, value []byte) (problem string)
}

// schemaIDs are the arguments of a SchemaCheck.
type schemaIDs struct{ key, value []byte }

func (ids *schemaIDs) applyHeader(name, value []byte) {
	switch {
	case value == nil:
	case ids.key != nil && string(name) == KeySchemaHeader:
		ids.key = value
	case ids.value != nil && string(name) == ValueSchemaHeader:
		ids.value = value
	}
}

// schemaIDsOf reads a well-formed record from its key on.
func schemaIDsOf(rest []byte) (ids schemaIDs) {
	field := func() []byte {
		size, n := varint32(rest)
		if rest = rest[n:]; size < 0 {
			return nil
		}
		content := rest[:size]
		rest = rest[size:]
		return content
	}
	ids.key = field()
	ids.value = field()
	count, n := varint32(rest)
	rest = rest[n:]
	for range count {
		ids.applyHeader(field(), field())
	}
	return ids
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
