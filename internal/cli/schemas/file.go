package schemas

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/admin/manage"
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
		p.schema.Type, err = manage.SchemaTypeOf(path, p.schema.Schema, "--type")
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
	return manage.SchemaText(raw)
}
