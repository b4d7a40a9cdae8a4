package records

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
	"unicode/utf8"

	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/serde"
)

func bytesOf(text *string, binary []byte) []byte {
	if text == nil {
		return binary
	}
	return []byte(*text)
}

// MarshalJSON returns a record as `quire produce --json` reads it.
func MarshalJSON(r *kgo.Record) ([]byte, error) { return json.Marshal(serde.ToJSON(r)) }

// An exportedRecord is a line of JSON. Its Partition is the one that it came from, or -1.
type exportedRecord struct {
	*kgo.Record
	key, value exportedField
}

// An exportedField has what a line says about a key or value besides its bytes.
type exportedField struct {
	decoded  []byte // nil if the line has none
	hasBytes bool   // null counts
}

func fromJSON(line []byte) (exportedRecord, error) {
	j := serde.JSONRecord{Partition: -1}
	d := json.NewDecoder(bytes.NewReader(line))
	d.DisallowUnknownFields()
	err := d.Decode(&j)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		err = fmt.Errorf("unexpected %s in %q", wrong.Value, wrong.Field)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("the line ends inside the object, as the output of jq does without -c")
	}
	has := func(text *string, binary []byte, name string) bool {
		return text != nil || binary != nil || gjson.GetBytes(line, name).Exists()
	}
	e := exportedRecord{
		key:   exportedField{j.DecodedKey, has(j.Key, j.KeyBase64, "key")},
		value: exportedField{j.DecodedValue, has(j.Value, j.ValueBase64, "value")},
	}
	switch {
	case err != nil:
	case len(bytes.TrimSpace(line[d.InputOffset():])) > 0:
		err = errors.New("more follows the object")
	case !utf8.Valid(line):
		err = errors.New("it is not UTF-8")
	case !e.value.hasBytes && e.value.decoded == nil: // by mistake, this would delete the key
		err = errors.New(`"value" is missing`)
	}
	switch {
	case err != nil:
		return e, fmt.Errorf(`not a record like {"key":"k","value":"v"}: %w; without --json, the line itself is the value`, err)
	case j.Transaction == "aborted" || j.Transaction == "open":
		return e, fmt.Errorf(`the record is of an %s transaction, and would now be committed: export with "Committed records only", `+
			`or remove its "transaction" field`, j.Transaction)
	}
	e.Record = &kgo.Record{
		Topic: j.Topic, Partition: j.Partition, Offset: j.Offset, Key: bytesOf(j.Key, j.KeyBase64), Value: bytesOf(j.Value, j.ValueBase64),
	}
	if j.Timestamp != nil && *j.Timestamp >= 0 {
		e.Timestamp = time.UnixMilli(*j.Timestamp)
	}
	for _, h := range j.Headers {
		e.Headers = append(e.Headers, kgo.RecordHeader{Key: h.Key, Value: bytesOf(h.Value, h.ValueBase64)})
	}
	return e, nil
}

// An unusableLine is the cause of a refusal whose record has the whole line as its value, so that the rejects keep the line's edits.
type unusableLine struct{ error }

// reconcile makes the record's key or value what the line shows.
func (e exportedRecord) reconcile(ctx context.Context, x *serde.Reconciler, isKey bool) (err error) {
	f, exported, decodedName, subjectFlag := serde.FieldOf(e.Record, isKey), e.value, "decodedValue", "--subject"
	if isKey {
		exported, decodedName, subjectFlag = e.key, "decodedKey", "--key-subject"
	}
	switch {
	case exported.decoded == nil:
		f, err = x.FromBytes(ctx, f)
	case !exported.hasBytes:
		f, err = x.FromDecoded(ctx, f, exported.decoded)
	default:
		f, err = x.FromBoth(ctx, f, exported.decoded)
	}
	switch {
	case err == nil:
		f.PutInto(e.Record)
		return nil
	case errors.Is(err, serde.ErrDiffers):
		return fmt.Errorf(`"%s" and "%s" differ. To write "%[2]s", remove "%[1]s" and "%[1]sBase64"; otherwise remove "%[2]s"`,
			f.Name(), decodedName)
	case errors.Is(err, serde.ErrUnverifiable):
		return fmt.Errorf(`the %s: %w; add --schema-registry, or remove "%s" to write the bytes`, f.Name(), err, decodedName)
	case errors.Is(err, serde.ErrForeignID):
		return fmt.Errorf("the %s: %w; name its subject with %s, or use quire copy, which registers it", f.Name(), err, subjectFlag)
	}
	return fmt.Errorf("the %s: %w", f.Name(), err)
}
