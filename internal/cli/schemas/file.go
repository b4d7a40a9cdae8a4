package schemas

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/command"
)

const fileAbout = `FILE is - for standard input. Its type follows from the ending .avsc or .proto, or else from its content.`

// fileBytesMax is above the size of any schema that a registry takes, also in UTF-16.
const fileBytesMax = 16 << 20

var subjectAndFile = command.ArgsOr(command.NotEmpty(2), "expected a subject and a file")

// A proposal is a schema for a subject.
type proposal struct {
	subject   string
	source    string // names the file in messages
	schema    sr.Schema
	normalize bool
}

func (p proposal) withParams(ctx context.Context) context.Context {
	if p.normalize {
		return sr.WithParams(ctx, sr.Normalize)
	}
	return ctx
}

// fileFlags are the flags of the commands that read a schema.
type fileFlags struct {
	language   string
	references []string
	normalize  bool
}

func defineFileFlags(c *cobra.Command) *fileFlags {
	f := &fileFlags{}
	c.Flags().StringVar(&f.language, "type", "", "the schema's `TYPE`: avro, protobuf or json")
	command.Offer(c.Flags(), "type", "avro", "protobuf", "json")
	c.Flags().StringArrayVar(&f.references, "reference", nil,
		"resolve an import or a type by a registered schema: `NAME=SUBJECT:VERSION`; may be repeated")
	c.Flags().BoolVar(&f.normalize, "normalize", false, "ignore differences that have no meaning, such as the order of imports")
	return f
}

// read checks the flags, and then reads the file.
func (f *fileFlags) read(env command.Env, subject, path string) (p proposal, err error) {
	p = proposal{subject: subject, source: path, normalize: f.normalize}
	if subject == "." || subject == ".." {
		return p, command.Usagef("%q is not a subject", subject)
	}
	if err := p.schema.Type.UnmarshalText([]byte(f.language)); err != nil {
		return p, command.Usagef("no type %q: expected avro, protobuf or json", f.language)
	}
	for _, text := range f.references {
		reference, ok := parseReference(text)
		if !ok {
			return p, command.Usagef("expected --reference NAME=SUBJECT:VERSION with the number of a version, got %q", text)
		}
		p.schema.References = append(p.schema.References, reference)
	}
	in := env.Stdin
	if path == "-" {
		p.source = "standard input"
	} else {
		file, err := os.Open(path)
		if err != nil {
			return p, err
		}
		defer file.Close()
		in = file
	}
	if p.schema.Schema, err = readText(in); err == nil && f.language == "" {
		p.schema.Type, err = typeOf(path, p.schema.Schema)
	}
	if err != nil {
		return p, fmt.Errorf("%s: %w", p.source, err)
	}
	return p, nil
}

// parseReference cuts at the last colon, because a subject in a context has colons too.
func parseReference(text string) (_ sr.SchemaReference, ok bool) {
	name, rest, _ := strings.Cut(text, "=")
	colon := strings.LastIndexByte(rest, ':')
	if name == "" || colon < 1 {
		return sr.SchemaReference{}, false
	}
	version, err := parseVersion(rest[colon+1:])
	return sr.SchemaReference{Name: name, Subject: rest[:colon], Version: version}, err == nil && version != latest
}

// readText returns UTF-8 with Unix line endings, so that a file is the same schema on every system.
func readText(in io.Reader) (string, error) {
	raw, err := io.ReadAll(io.LimitReader(in, fileBytesMax+1))
	if err != nil {
		return "", err
	}
	if len(raw) > fileBytesMax {
		return "", fmt.Errorf("it is larger than %d MiB", fileBytesMax>>20)
	}
	if raw, _, err = textfile.Decode(raw); err != nil {
		return "", err
	}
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

// typeOf tells the language of a schema. It does not guess between Avro and JSON Schema.
func typeOf(path, text string) (sr.SchemaType, error) {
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
		return 0, fmt.Errorf("it begins with %.20q, and not as Avro, Protobuf or JSON Schema does; give --type if it is one", text)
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
	return 0, errors.New("its content does not say whether it is Avro or JSON Schema: give --type avro or --type json")
}

// afterLeadingComments returns the text from its first token.
func afterLeadingComments(text string) string {
	comments := regexp.MustCompile(`^(?s:\s|//[^\n]*|/\*.*?\*/)*`)
	return text[len(comments.FindString(text)):]
}
