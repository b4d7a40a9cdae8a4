package records

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A jsonRecord is what `quire consume --json` writes and `quire produce --json` reads. Bytes that are not UTF-8 go into
// the field that ends in Base64, and null is null.
type jsonRecord struct {
	Topic       string       `json:"topic"`
	Partition   int32        `json:"partition"`
	Offset      int64        `json:"offset"`
	Timestamp   *int64       `json:"timestamp"` // in ms since 1970
	Key         *string      `json:"key"`
	KeyBase64   []byte       `json:"keyBase64,omitempty"`
	Value       *string      `json:"value"`
	ValueBase64 []byte       `json:"valueBase64,omitempty"`
	Headers     []jsonHeader `json:"headers"`
	// These are ignored when a record is read.
	Transaction  string          `json:"transaction,omitempty"` // only in an export of the web console
	DecodedKey   json.RawMessage `json:"decodedKey,omitempty"`
	DecodedValue json.RawMessage `json:"decodedValue,omitempty"`
}

type jsonHeader struct {
	Key         string  `json:"key"`
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"valueBase64,omitempty"`
}

func textOrBinary(b []byte) (*string, []byte) {
	if b == nil || !utf8.Valid(b) {
		return nil, b
	}
	return new(string(b)), nil
}

func bytesOf(text *string, binary []byte) []byte {
	if text == nil {
		return binary
	}
	return []byte(*text)
}

func toJSON(r *kgo.Record) jsonRecord {
	j := jsonRecord{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: new(r.Timestamp.UnixMilli()), Headers: []jsonHeader{}}
	j.Key, j.KeyBase64 = textOrBinary(r.Key)
	j.Value, j.ValueBase64 = textOrBinary(r.Value)
	for _, h := range r.Headers {
		text, binary := textOrBinary(h.Value)
		j.Headers = append(j.Headers, jsonHeader{h.Key, text, binary})
	}
	return j
}

// MarshalJSON returns a record as `quire produce --json` reads it.
func MarshalJSON(r *kgo.Record) ([]byte, error) { return json.Marshal(toJSON(r)) }

// fromJSON reads a record. Its topic and offset are ignored. Its partition is the one that it came from, or -1.
func fromJSON(line []byte) (*kgo.Record, error) {
	j := jsonRecord{Partition: -1}
	var fields map[string]json.RawMessage
	d := json.NewDecoder(bytes.NewReader(line))
	d.DisallowUnknownFields()
	err := json.Unmarshal(line, &fields)
	if err == nil {
		err = d.Decode(&j)
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		err = fmt.Errorf("unexpected %s in %q", wrong.Value, wrong.Field)
	}
	switch {
	case err != nil:
	case !utf8.Valid(line):
		err = errors.New("it is not UTF-8")
	case fields["value"] == nil && j.ValueBase64 == nil: // by mistake, this would delete the key
		err = errors.New(`"value" is missing`)
	}
	if err != nil {
		return nil, fmt.Errorf(`not a record like {"key":"k","value":"v"}: %w; without --json, the line itself is the value`, err)
	}
	if j.Transaction == "aborted" || j.Transaction == "open" {
		return nil, fmt.Errorf(`the record is of an %s transaction, and would now be committed: export with "Committed records only", `+
			`or remove its "transaction" field`, j.Transaction)
	}
	r := &kgo.Record{Key: bytesOf(j.Key, j.KeyBase64), Value: bytesOf(j.Value, j.ValueBase64), Partition: j.Partition}
	if j.Timestamp != nil && *j.Timestamp >= 0 {
		r.Timestamp = time.UnixMilli(*j.Timestamp)
	}
	for _, h := range j.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: bytesOf(h.Value, h.ValueBase64)})
	}
	return r, nil
}
