package serde

import (
	"bytes"
	"encoding/json"
	"sync"

	"github.com/quire-log/quire/internal/serde/jsonschema"
)

// A jsonSchema is the codec of a JSON Schema. It is parsed on first use, since decoding does not need it: the records are JSON already.
type jsonSchema struct {
	checker func() (*jsonschema.Checker, error)
}

func compileJSONSchema(sources []source) codec {
	last := len(sources) - 1
	return &jsonSchema{sync.OnceValues(func() (*jsonschema.Checker, error) {
		return jsonschema.NewChecker(sources[last].Text, sources[:last])
	})}
}

func (*jsonSchema) format() Format { return JSONSchema }

func (*jsonSchema) decode(payload []byte) (text []byte, message string, err error) {
	if text, err = decodeJSON(payload); err != nil { // Python's json module writes NaN and Infinity
		text, err = decodeJSON(standardJSON(payload))
	}
	return text, "", err
}

func (s *jsonSchema) encode(dst, text []byte, _ string) ([]byte, error) {
	checker, err := s.checker()
	if err != nil {
		return nil, err
	}
	if err := checker.Check(text); err != nil {
		return nil, err
	}
	out := bytes.NewBuffer(dst)
	err = json.Compact(out, text)
	return out.Bytes(), err
}

func (s *jsonSchema) template(string) ([]byte, error) {
	checker, err := s.checker()
	if err != nil {
		return nil, err
	}
	return checker.Template(templateBytesMax)
}
