package wire

import (
	"fmt"
	"math"
	"reflect"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// StringBytesMax is the length of the longest string that Kafka reads or writes, also in flexible versions.
const StringBytesMax = math.MaxInt16

// ErrLongString means that a message has a string that the protocol does not allow.
var ErrLongString = fmt.Errorf("a string is longer than the %d bytes that the Kafka protocol allows", StringBytesMax)

// Encode returns the body of a request.
func Encode(m kmsg.Request) ([]byte, error) {
	return checkEncoded(m.AppendTo([]byte{}))
}

// AppendRequest appends the frame of a request.
func AppendRequest(dst []byte, format *kmsg.RequestFormatter, m kmsg.Request, correlationID int32) ([]byte, error) {
	return checkEncoded(format.AppendRequest(dst, m, correlationID))
}

// AppendResponse appends the body of a response. It shortens each string that is too long, such as an error message that quotes
// a long name, so that the client can read the response. It does not change m. keeps I12
func AppendResponse(dst []byte, m kmsg.Response) ([]byte, error) {
	if dst == nil {
		dst = []byte{}
	}
	if out := m.AppendTo(dst); out != nil {
		return out, nil
	}
	copied := reflect.New(reflect.TypeOf(m)).Elem()
	copied.Set(reflect.ValueOf(m))
	shortenStrings(copied)
	return checkEncoded(copied.Interface().(kmsg.Response).AppendTo(dst))
}

// checkEncoded takes a result of kmsg's encoder, which is nil if a field is too long.
func checkEncoded(b []byte) ([]byte, error) {
	if b == nil {
		return nil, ErrLongString
	}
	return b, nil
}

// shortenStrings shortens the strings that v contains. It first copies what v points to, which other goroutines may be reading.
func shortenStrings(v reflect.Value) {
	switch kind := v.Kind(); {
	case !v.CanSet(): // an unexported field
	case kind == reflect.String:
		v.SetString(shorten(v.String()))
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			shortenStrings(field)
		}
	case kind == reflect.Pointer && !v.IsNil():
		copied := reflect.New(v.Type().Elem())
		copied.Elem().Set(v.Elem())
		shortenStrings(copied.Elem())
		v.Set(copied)
	case kind == reflect.Slice && v.Len() > 0 && v.Type().Elem().Kind() != reflect.Uint8:
		v.Set(reflect.AppendSlice(reflect.Zero(v.Type()), v))
		for i := range v.Len() {
			shortenStrings(v.Index(i))
		}
	}
}

// shorten returns s if the protocol allows it. Otherwise it returns as many whole characters as fit, and an ellipsis.
func shorten(s string) string {
	const ellipsis = "..."
	if len(s) <= StringBytesMax {
		return s
	}
	end := StringBytesMax - len(ellipsis)
	for end > 0 && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end] + ellipsis
}
