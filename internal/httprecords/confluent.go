package httprecords

import (
	"cmp"
	"encoding/base64"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/serde"
)

// This file has what versions 2 and 3 of the API of Confluent's REST Proxy have in common.

// Confluent's error codes.
const (
	codeNoTopic, codeNoPartition       = 40401, 40402
	codeNoKeySchema, codeNoValueSchema = 42201, 42202
	codeDenied                         = 40301
	codeKafkaError, codeRetriable      = 50002, 50003
)

// v2Prefix begins the media types of version 2.
const v2Prefix = "application/vnd.kafka"

func isConfluent(r *http.Request) bool {
	return strings.HasPrefix(r.URL.Path, "/v3/") || r.PathValue("partition") != "" || strings.HasPrefix(mediaType(r), v2Prefix) ||
		strings.HasPrefix(r.Header.Get("Accept"), v2Prefix)
}

type confluentError struct {
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

func (f *failure) confluentBody() confluentError {
	return confluentError{cmp.Or(f.code, f.status), f.text}
}

func (o outcome) confluentText() string {
	if o.doubtful {
		return o.failure.text + "; the record may be stored all the same"
	}
	return o.failure.text
}

// envelopeOptions refuse a misspelt member, which would turn a record into a tombstone. They leave a value's own JSON as it is.
var envelopeOptions = json.JoinOptions(json.RejectUnknownMembers(true), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

// A list is a JSON array of at most recordsMax items.
type list[T any] []T

// UnmarshalJSONFrom stops at the first item that is too many.
func (l *list[T]) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	*l = nil
	first, err := dec.ReadToken()
	if err != nil || first.Kind() == 'n' {
		return err
	} else if first.Kind() != '[' {
		return errors.New("expected an array")
	}
	for dec.PeekKind() != ']' {
		if len(*l) == recordsMax {
			return errTooManyRecords
		}
		var item T
		if err := json.UnmarshalDecode(dec, &item); err != nil {
			return err
		}
		*l = append(*l, item)
	}
	_, err = dec.ReadToken()
	return err
}

// A number may be in quotes, as Confluent's parser allows.
type number int64

// UnmarshalJSON leaves null as it is.
func (n *number) UnmarshalJSON(text []byte) error {
	if string(text) == "null" {
		return nil
	}
	parsed, err := strconv.ParseInt(strings.Trim(string(text), `"`), 10, 32)
	*n = number(parsed)
	return err
}

func unreadable(status int, err error) error {
	if errors.Is(err, errTooManyRecords) {
		return errTooManyRecords
	}
	return failf(status, "the body cannot be read: %.300v", err)
}

func (c *call) partitionOf(given *number) (int32, error) {
	if given == nil {
		return byKey, nil
	}
	return c.checkPartition(int64(*given))
}

// A format is Confluent's name of the way in which JSON becomes a key or a value.
type format string

const (
	binaryFormat format = "BINARY"
	jsonFormat   format = "JSON"
	stringFormat format = "STRING"
)

var schemaTypes = map[format]sr.SchemaType{"AVRO": sr.TypeAvro, "JSONSCHEMA": sr.TypeJSON, "PROTOBUF": sr.TypeProtobuf}

var schemaFormats = map[serde.Format]format{serde.Avro: "AVRO", serde.JSONSchema: "JSONSCHEMA", serde.Protobuf: "PROTOBUF"}

func (f format) needsSchema() bool {
	_, needs := schemaTypes[f]
	return needs
}

func isNull(data jsontext.Value) bool { return len(data) == 0 || data.Kind() == 'n' }

// bytesOf converts a key or a value. The encoder is nil unless the format needs a schema.
func (f format) bytesOf(data jsontext.Value, encoder *serde.Encoder) ([]byte, error) {
	switch {
	case isNull(data):
		return nil, nil
	case encoder != nil:
		return encoder.Encode(data)
	case f == jsonFormat:
		err := data.Compact(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true), jsontext.PreserveRawStrings(true))
		return data, err
	case data.Kind() != '"':
		return nil, errors.New("it is not a string")
	}
	text, err := jsontext.AppendUnquote([]byte{}, data)
	if err != nil || f == stringFormat {
		return text, err
	}
	return base64.RawStdEncoding.AppendDecode([]byte{}, []byte(strings.TrimRight(string(text), "=")))
}
