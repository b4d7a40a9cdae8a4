package manage

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/sr"
)

// SchemaText returns UTF-8 with Unix line endings, so that a file is the same schema on every system.
func SchemaText(raw []byte) (string, error) {
	text := strings.NewReplacer("\r\r\n", "\n", "\r\n", "\n", "\r", "\n").Replace(string(raw))
	for i, line := range strings.Split(text, "\n") {
		if !utf8.ValidString(line) {
			return "", fmt.Errorf("line %d is not UTF-8: if the file is Latin-1 or Windows-1252, save it as UTF-8", i+1)
		}
	}
	if strings.TrimSpace(text) == "" {
		return "", errors.New("it is empty")
	}
	return text, nil
}

// The members and the types that only one of the two JSON-based languages has.
var (
	jsonSchemaMembers = []string{
		"$schema", "$id", "$ref", "$defs", "definitions", "properties", "required", "allOf", "anyOf", "oneOf", "enum", "const",
	}
	jsonSchemaTypes = []string{"object", "integer", "number"}
	avroTypes       = []string{"record", "error", "enum", "fixed", "map", "int", "long", "float", "double", "bytes"}
)

// SchemaTypeOf tells the language of a schema. It does not guess between Avro and JSON Schema. option is how the user can name one.
func SchemaTypeOf(path, text, option string) (sr.SchemaType, error) {
	switch strings.ToLower(filepath.Ext(path)) {
	case ".avsc":
		return sr.TypeAvro, nil
	case ".proto":
		return sr.TypeProtobuf, nil
	case ".avdl", ".avro":
		return 0, errors.New("a registry takes neither Avro IDL nor Avro data: convert it to a schema (.avsc) with avro-tools")
	}
	text = afterLeadingComments(text)
	if strings.HasPrefix(text, "[") || strings.HasPrefix(text, `"`) {
		return sr.TypeAvro, nil
	}
	if !strings.HasPrefix(text, "{") {
		for _, keyword := range []string{"syntax", "edition", "package", "import", "option", "message", "enum"} {
			if strings.HasPrefix(text, keyword) {
				return sr.TypeProtobuf, nil
			}
		}
		return 0, fmt.Errorf("it begins with %.20q, and not as Avro, Protobuf or JSON Schema does; give %s if it is one", text, option)
	}
	members := gjson.Parse(text).Map()
	has := func(name string) bool { return members[name].Exists() }
	switch kind := members["type"].Str; {
	case slices.Contains(avroTypes, kind) || has("logicalType"):
		return sr.TypeAvro, nil
	case slices.Contains(jsonSchemaTypes, kind) || slices.ContainsFunc(jsonSchemaMembers, has):
		return sr.TypeJSON, nil
	}
	if err := json.Unmarshal([]byte(text), new(json.RawMessage)); err != nil {
		return 0, fmt.Errorf("it is not valid JSON: %w", err)
	}
	return 0, fmt.Errorf("its content does not say whether it is Avro or JSON Schema: give %s avro or %[1]s json", option)
}

// afterLeadingComments returns the text from its first token.
func afterLeadingComments(text string) string {
	comments := regexp.MustCompile(`^(?s:\s|//[^\n]*|/\*.*?\*/)*`)
	return text[len(comments.FindString(text)):]
}
