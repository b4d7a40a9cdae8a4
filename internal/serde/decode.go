package serde

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/tidwall/gjson"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
)

const (
	// inputMax bounds the size of a key or value that is decoded.
	inputMax = 4 << 20
	// outputMax bounds the estimated memory of one decoded value.
	outputMax = 128 << 20
)

var errTooLarge = errors.New("it is too large to decode")

// A Format is the encoding of a key or value.
type Format string

// The formats that a user can choose.
const (
	Auto     Format = "auto"
	Raw      Format = "raw"    // not decoded
	Schema   Format = "schema" // by the schema id in its first five bytes, or in a header
	JSON     Format = "json"
	Protobuf Format = "protobuf" // without a schema, so fields are named by their numbers
	MsgPack  Format = "msgpack"
	Int      Format = "int" // big-endian, of 1, 2, 4 or 8 bytes
	Uint     Format = "uint"
	Float    Format = "float"
)

// Formats lists the formats that a user can choose, with the default first.
var Formats = []string{
	string(Auto), string(Raw), string(Schema), string(JSON), string(Protobuf), string(MsgPack), string(Int), string(Uint), string(Float),
}

// The formats that occur only in a Decoded.
const (
	Avro       Format = "avro"
	JSONSchema Format = "json-schema"
	Internal   Format = "internal"
)

// A Decoded is a key or value as JSON. The zero value means that the bytes are text, null, or of no known format.
type Decoded struct {
	Format   Format
	SchemaID int    // 0 if there is none
	Message  string // the full name of a Protobuf record's message
	JSON     []byte // may share memory with the input
	Err      error
}

// Unavailable reports whether the registry did not answer or was not asked, so that the same bytes may decode later.
func (d Decoded) Unavailable() bool { return IsUnavailable(d.Err) }

// IsUnavailable reports whether an error means that a registry did not answer or was not asked, so that the call may succeed later.
func IsUnavailable(err error) bool {
	return errors.Is(err, errUnavailable) || errors.Is(err, errManyUnknown)
}

// BySchema reports whether the bytes name a schema of the registry, whether or not they could be decoded by it.
func (d Decoded) BySchema() bool {
	return d.SchemaID != 0 || d.Message != "" || d.Format == Schema || d.Format == Avro || d.Format == JSONSchema
}

// Texts returns what a user can write to mean the decoded data: its JSON, and a string also without its quotes.
func (d Decoded) Texts() [][]byte {
	if d.JSON == nil {
		return nil
	}
	if parsed := gjson.ParseBytes(d.JSON); parsed.Type == gjson.String {
		return [][]byte{d.JSON, []byte(parsed.Str)}
	}
	return [][]byte{d.JSON}
}

// WhyNoJSON returns the reason why data, which d was decoded from, has no JSON for a Filter to test.
// It returns nil if there is JSON, or data is null.
func (d Decoded) WhyNoJSON(data []byte) error {
	if d.JSON != nil || data == nil {
		return nil
	}
	return cmp.Or(d.Err, errNotJSON)
}

// A Field is the key or the value of a record.
type Field struct {
	Topic string
	Data  []byte
	// Key is the record's key, if Data is its value. In an internal topic, the key determines the type of the value.
	Key   []byte
	IsKey bool
	// Header is the value of the record header named SchemaHeader(IsKey), or nil if the record has none.
	Header []byte
}

// NeedsRegistry reports whether Decode would look up a schema for the field.
func (f Field) NeedsRegistry(format Format) bool {
	if f.Data == nil || (format != Auto && format != Schema) {
		return false
	}
	_, _, inHeader := readSchemaRef(f.Header)
	if _, _, inData := readSchemaRef(f.Data); !inHeader && !inData {
		return false
	}
	_, internal := internalLog(f.Topic)
	return format == Schema || !internal
}

// IsEncoded reports whether the Texts of the decoded field can differ from its bytes.
func (f Field) IsEncoded() bool {
	return len(f.Data) > 0 && (f.Header != nil || f.Data[0] == '"' || !IsText(f.Data))
}

// SchemaHeader names the header in which a serializer may put the schema's id.
func SchemaHeader(isKey bool) string {
	if isKey {
		return record.KeySchemaHeader
	}
	return record.ValueSchemaHeader
}

// Decode decodes a field. ctx bounds the wait for the registry. r may be nil. keeps I1
func (r *Registry) Decode(ctx context.Context, f Field, format Format) Decoded {
	if f.Data == nil || format == Raw {
		return Decoded{}
	}
	if format != Auto {
		return r.decodeAs(ctx, f, format)
	}
	if _, internal := internalLog(f.Topic); internal {
		return r.decodeAs(ctx, f, Internal)
	}
	if ref, _, err := schemaRefOf(f); err == nil {
		// Other data can look like a schema reference by chance: a 64-bit number below 2^56 begins with a zero byte,
		// as a schema id does, and any bytes may begin with a one, as a GUID does.
		d := r.decodeAs(ctx, f, Schema)
		isLoaded := d.Format != Schema
		mayBeChance := f.Header == nil && (len(f.Data) == 8 || (ref.guid != "" && !isLoaded))
		_, isUnusable := errors.AsType[unusableSchemaError](d.Err)
		if d.JSON != nil || !mayBeChance || errors.Is(d.Err, errUnavailable) || isUnusable { // keeps I5
			return d
		}
	}
	for _, format := range guessFormats(f.Data) {
		d := r.decodeAs(ctx, f, format)
		oversizedJSON := d.Err == errTooLarge && format == JSON && json.Valid(f.Data)
		if d.Err == nil || oversizedJSON {
			return d
		}
	}
	return Decoded{}
}

// guessFormats lists the formats that data may have, the likeliest first.
func guessFormats(data []byte) []Format {
	isNumber := len(data) == 4 || len(data) == 8
	switch {
	case len(data) == 0:
		return nil
	case IsText(data):
		return []Format{JSON}
	case isNumber && (data[0] == 0 || data[0] == 0xff):
		return []Format{Int}
	case beginsMsgPackContainer(data[0]):
		return []Format{MsgPack, Protobuf}
	case isNumber:
		return []Format{Protobuf, Int}
	}
	return []Format{Protobuf}
}

// beginsMsgPackContainer reports whether b is the first byte of a MessagePack map or array.
func beginsMsgPackContainer(b byte) bool { return b&0xe0 == 0x80 || (b >= 0xdc && b <= 0xdf) }

func (r *Registry) decodeAs(ctx context.Context, f Field, format Format) Decoded {
	d := Decoded{Format: format}
	switch {
	case len(f.Data) > inputMax:
		d.Err = errTooLarge
	case format == Schema:
		d = r.decodeBySchema(ctx, f)
	case format == JSON:
		d.JSON, d.Err = decodeJSON(f.Data)
	case format == Protobuf:
		d.JSON, d.Err = appendRawProtobuf(nil, f.Data, 0)
	case format == MsgPack:
		d.JSON, d.Err = decodeMsgPack(f.Data)
	case format == Internal:
		d.JSON, d.Err = decodeInternal(f)
	default:
		d.JSON, d.Err = decodeNumber(f.Data, format)
	}
	if d.Err != nil {
		d.JSON = nil
		d.Err = shorten(d.Err)
	}
	return d
}

// A schemaRef names a schema by its id or, if that is 0, by its GUID.
type schemaRef struct {
	id      int
	subject string // the subject of the record's topic, by which the registry finds the context that the id belongs to
	guid    string
}

// schemaRefOf returns the schema that a field names, and the payload to decode by it.
// Like Confluent's deserializers, it looks in the record header first, and then at the start of the data.
func schemaRefOf(f Field) (ref schemaRef, payload []byte, _ error) {
	ref, indexes, ok := readSchemaRef(f.Header)
	if ok { // in a header, Protobuf's message indexes follow the id
		payload = append(slices.Clip(indexes), f.Data...)
	} else if ref, payload, ok = readSchemaRef(f.Data); !ok {
		return ref, nil, errNoSchemaRef
	}
	if ref.id != 0 && f.Topic != "" {
		ref.subject = f.Topic + "-value"
		if f.IsKey {
			ref.subject = f.Topic + "-key"
		}
	}
	return ref, payload, nil
}

const (
	idPrefixBytes   = 5  // a zero byte and a schema id
	guidPrefixBytes = 17 // a byte with the value one, and a GUID
)

// readSchemaRef parses the prefix of Confluent's wire format.
func readSchemaRef(b []byte) (_ schemaRef, rest []byte, ok bool) {
	switch {
	case len(b) >= idPrefixBytes && b[0] == 0 && int32(binary.BigEndian.Uint32(b[1:])) > 0:
		return schemaRef{id: int(binary.BigEndian.Uint32(b[1:]))}, b[idPrefixBytes:], true
	case len(b) >= guidPrefixBytes && b[0] == 1:
		return schemaRef{guid: uuidText(b[1:])}, b[guidPrefixBytes:], true
	}
	return schemaRef{}, nil, false
}

var errNoSchemaRef = errors.New("it does not begin with a zero byte and a schema id")

// decodeBySchema decodes a field by the schema that it names. A payload that is JSON is returned even if the schema cannot be loaded,
// unless the schema is known to be of another format. keeps I5
func (r *Registry) decodeBySchema(ctx context.Context, f Field) Decoded {
	ref, payload, err := schemaRefOf(f)
	d := Decoded{Format: Schema, SchemaID: ref.id, Err: err}
	if err != nil {
		return d
	}
	s, err := r.schema(ctx, ref)
	if err != nil {
		beginsLikeJSON := len(payload) > 0 && (payload[0] == '{' || payload[0] == '[')
		unusable, exists := errors.AsType[unusableSchemaError](err)
		mayBeJSON := !exists || unusable.mayBeJSON
		if mayBeJSON && beginsLikeJSON && IsText(payload) && json.Valid(payload) {
			return Decoded{Format: JSON, SchemaID: ref.id, JSON: payload}
		}
		d.Err = err
		return d
	}
	if d.JSON, d.Message, err = s.decode(payload); err != nil {
		d.Err = fmt.Errorf("it does not decode by its schema: %w", err)
	}
	d.Format = s.format()
	return d
}

var errNotJSON = errors.New("it is not JSON")

func decodeJSON(data []byte) ([]byte, error) {
	if !IsText(data) || !json.Valid(data) {
		return nil, errNotJSON
	}
	return data, nil
}

func decodeNumber(data []byte, format Format) ([]byte, error) {
	bits := 8 * len(data)
	isIntegerSize := bits == 8 || bits == 16 || bits == 32 || bits == 64
	var n uint64
	for _, b := range data {
		n = n<<8 | uint64(b)
	}
	switch {
	case format == Float && bits == 32:
		return appendFloat(nil, float64(math.Float32frombits(uint32(n))), bits), nil
	case format == Float && bits == 64:
		return appendFloat(nil, math.Float64frombits(n), bits), nil
	case format == Float || !isIntegerSize:
		return nil, fmt.Errorf("no %s has %d bytes", format, len(data))
	case format == Uint:
		return strconv.AppendUint(nil, n, 10), nil
	}
	return strconv.AppendInt(nil, int64(n<<(64-bits))>>(64-bits), 10), nil
}

func internalLog(topic string) (kmeta.Log, bool) {
	for _, log := range []kmeta.Log{kmeta.OffsetsLog, kmeta.TransactionsLog, kmeta.SharesLog} {
		if log.String() == topic {
			return log, true
		}
	}
	return 0, false
}

func decodeInternal(f Field) ([]byte, error) {
	log, _ := internalLog(f.Topic)
	if f.IsKey {
		f.Key = f.Data
	}
	k, err := kmeta.ReadKey(log, f.Key)
	if err != nil {
		return nil, err
	}
	if f.IsKey {
		return decodeJSON(kmeta.AppendKeyJSON(nil, k, false))
	}
	v, version, err := kmeta.ReadVersioned(k, f.Data)
	if err != nil {
		return nil, err
	}
	return decodeJSON(kmeta.AppendVersionedJSON(nil, v, version, false))
}

// shorten truncates the message of an error, which may quote much of a schema, a value or a response.
func shorten(err error) error { return shortenTo(300, err) }

func shortenTo(messageMax int, err error) error {
	if len(err.Error()) <= messageMax {
		return err
	}
	return shortened{fmt.Sprintf("%.*s…", messageMax, err), err}
}

type shortened struct {
	text  string
	cause error
}

func (s shortened) Error() string { return s.text }
func (s shortened) Unwrap() error { return s.cause }
