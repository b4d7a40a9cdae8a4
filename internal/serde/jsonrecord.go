package serde

import (
	"encoding/json"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A JSONRecord is what `quire consume --json` writes and `quire produce --json` reads. Bytes that are not UTF-8 go into
// the field that ends in Base64, and null is null.
type JSONRecord struct {
	Topic        string          `json:"topic"`
	Partition    int32           `json:"partition"`
	Offset       int64           `json:"offset"`
	Timestamp    *int64          `json:"timestamp"` // in ms since 1970
	Key          *string         `json:"key"`
	KeyBase64    []byte          `json:"keyBase64,omitempty"`
	Value        *string         `json:"value"`
	ValueBase64  []byte          `json:"valueBase64,omitempty"`
	Headers      []JSONHeader    `json:"headers"`
	Transaction  string          `json:"transaction,omitempty"` // only in an export of the web console
	DecodedKey   json.RawMessage `json:"decodedKey,omitempty"`
	DecodedValue json.RawMessage `json:"decodedValue,omitempty"`
	Error        string          `json:"error,omitempty"` // only in a file of rejects
}

// A JSONHeader is a header of a JSONRecord.
type JSONHeader struct {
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

// ToJSON leaves out the decoded key and value.
func ToJSON(r *kgo.Record) JSONRecord {
	j := JSONRecord{
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: new(r.Timestamp.UnixMilli()), Headers: []JSONHeader{},
	}
	j.Key, j.KeyBase64 = textOrBinary(r.Key)
	j.Value, j.ValueBase64 = textOrBinary(r.Value)
	for _, h := range r.Headers {
		text, binary := textOrBinary(h.Value)
		j.Headers = append(j.Headers, JSONHeader{h.Key, text, binary})
	}
	return j
}
