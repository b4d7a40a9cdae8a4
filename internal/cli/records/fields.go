package records

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/serde/table"
)

// columns returns the types of the schemas, or nil where there is no subject.
func (e *encoder) columns() (key, value *serde.Column, err error) {
	if key, err = columnOf(e.key, e.keySubject); err != nil {
		return nil, nil, err
	}
	value, err = columnOf(e.value, e.valueSubject)
	return key, value, err
}

func columnOf(e *serde.Encoder, subject string) (*serde.Column, error) {
	if e == nil {
		return nil, nil
	}
	column, err := e.Column()
	if err != nil {
		return nil, fmt.Errorf("subject %s: %w", subject, err)
	}
	return &column, nil
}

// A fieldMapper takes the key of each line of JSON from one of its fields.
type fieldMapper struct {
	keyField string
	keyJSON  func(text string) []byte // makes the input of the key's encoder; nil without a subject
}

// open reads the type of the key from its schema.
func (m *fieldMapper) open(e *encoder) error {
	if e.key == nil || m.keyField == "" {
		return nil
	}
	column, err := columnOf(e.key, e.keySubject)
	if err == nil {
		m.keyJSON, err = table.KeyConverter(*column, m.keyField)
	}
	return err
}

// fromLine returns a record whose value is a line of JSON. Its key is the text of a string, or the JSON of another type.
func (m *fieldMapper) fromLine(line []byte) (*kgo.Record, error) {
	field, err := findField(line, m.keyField)
	if err != nil {
		return nil, err
	}
	var text string
	isString := field[0] == '"' && json.Unmarshal(field, &text) == nil
	if !isString {
		text = string(field)
	}
	switch {
	case text == "" || string(field) == "null":
		return nil, fmt.Errorf("the key's field %q is %s", m.keyField, field)
	case m.keyJSON == nil:
		return &kgo.Record{Key: []byte(text), Value: line}, nil
	}
	return &kgo.Record{Key: m.keyJSON(text), Value: line}, nil
}

// findField returns the compact JSON of a member. A name with dots that is no member's is a path.
func findField(object []byte, name string) ([]byte, error) {
	for rest := name; ; {
		var members map[string]json.RawMessage
		err := json.Unmarshal(object, &members)
		if errors.As(err, new(*json.SyntaxError)) {
			return nil, fmt.Errorf("it is not JSON: %w; for CSV, add --csv", err)
		}
		if value, ok := members[rest]; ok {
			var compact bytes.Buffer
			err := json.Compact(&compact, value)
			return compact.Bytes(), err
		}
		outer, inner, isPath := strings.Cut(rest, ".")
		if !isPath || members[outer] == nil {
			hint := command.DidYouMean(slices.Sorted(maps.Keys(members)), outer)
			return nil, fmt.Errorf("the key's field %q is missing%s", name, command.Printable(hint))
		}
		object, rest = members[outer], inner
	}
}
