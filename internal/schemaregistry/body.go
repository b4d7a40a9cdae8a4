package schemaregistry

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

// decode reads the body. Unknown fields are ignored, as newer clients send them.
// As in Confluent's registry, a number or a boolean may be quoted, and a property of the metadata need not be.
func (c *call) decode(v any) error {
	body := bytes.TrimSpace(bytes.TrimPrefix(c.request.Body, []byte("\uFEFF")))
	if len(body) == 0 || string(body) == "null" {
		return errorf(http.StatusUnprocessableEntity, "The request has no body")
	}
	err := json.NewDecoder(bytes.NewReader(body)).Decode(v)
	if errors.As(err, new(*json.UnmarshalTypeError)) {
		c.request.Body = appendCoerced(nil, gjson.ParseBytes(body))
		err = json.Unmarshal(c.request.Body, v)
	}
	if err != nil {
		return errorf(http.StatusBadRequest, "The request body is not the JSON that is expected: %v", err)
	}
	return nil
}

// unquotedFields are the numbers and booleans of all requests.
var unquotedFields = []string{"id", "version", "normalize", "validateFields", "validateNewSchemas", "validateRules"}

// appendCoerced appends the value of a field with the types that the requests declare. path has the names of the fields that lead to it.
func appendCoerced(dst []byte, v gjson.Result, path ...string) []byte {
	const depthMax = 3 // as in metadata.properties.NAME
	isProperty := len(path) == depthMax && path[1] == "properties"
	switch {
	case v.Type == gjson.JSON && len(path) < depthMax:
		dst = append(dst, v.Raw[0])
		for name, member := range v.ForEach {
			if v.IsObject() {
				dst = append(append(dst, name.Raw...), ':')
			}
			dst = append(appendCoerced(dst, member, append(path, name.Str)...), ',')
		}
		closing := map[byte]byte{'{': '}', '[': ']'}[v.Raw[0]]
		return append(bytes.TrimSuffix(dst, []byte(",")), closing)
	case isProperty && (v.Type == gjson.Number || v.IsBool()):
		return strconv.AppendQuote(dst, v.Raw)
	case !isProperty && v.Type == gjson.String && len(path) > 0 && slices.Contains(unquotedFields, path[len(path)-1]):
		if text := strings.ToLower(v.Str); gjson.Valid(text) {
			return append(dst, text...)
		}
	}
	return append(dst, v.Raw...)
}
