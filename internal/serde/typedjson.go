package serde

import (
	"bytes"
	"cmp"
	"encoding/json"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/serde/jsonschema"
	"github.com/quire-log/quire/internal/serde/jsontape"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A jsonStep adds the cells of a value that is not null. Nothing checks that the value fits its schema.
type jsonStep func(t *jsontape.Tape, v jsontape.Value, out *Typed) error

// A jsonTyper gives one schema its Type and its step.
type jsonTyper struct {
	typeBudget
	open []jsonschema.Property
}

func (s *jsonSchema) typed() (typedDecoder, error) {
	checker, err := s.checker()
	if err != nil {
		return nil, err
	}
	root, err := checker.Root()
	if err != nil {
		return nil, err
	}
	typ, step, err := new(jsonTyper).of(root, "value")
	var tape jsontape.Tape
	return func(payload []byte, out *Typed) error {
		if !utf8.Valid(payload) {
			return errNotUTF8
		}
		if err := tape.Parse(payload); err != nil {
			return err
		}
		out.Type = typ
		return step.orNull(&tape, jsontape.Root, out)
	}, err
}

func (step jsonStep) orNull(t *jsontape.Tape, v jsontape.Value, out *Typed) error {
	if t.Kind(v) == orderedjson.Null {
		out.addNull()
		return nil
	}
	return step(t, v, out)
}

// only returns a step that takes any other kind of value for a misfit.
func (step jsonStep) only(kind orderedjson.Kind, name string) jsonStep {
	return func(t *jsontape.Tape, v jsontape.Value, out *Typed) error {
		if t.Kind(v) != kind {
			out.addMisfit(name)
			return nil
		}
		return step(t, v, out)
	}
}

func jsonScalar(kind orderedjson.Kind, name string, add func(text []byte, out *Typed)) jsonStep {
	return jsonStep(func(t *jsontape.Tape, v jsontape.Value, out *Typed) error {
		add(t.Text(v), out)
		return nil
	}).only(kind, name)
}

// of takes the name of the field that has the type.
func (y *jsonTyper) of(p jsonschema.Property, name string) (*Type, jsonStep, error) {
	types := slices.Compact(slices.Sorted(slices.Values(p.Types)))
	types = slices.DeleteFunc(types, func(t string) bool { return t == "null" })
	switch strings.Join(types, " ") {
	case "boolean":
		return &Type{Kind: KindBoolean}, jsonScalar(orderedjson.Bool, name, func(b []byte, out *Typed) { out.addBoolean(b[0] == 't') }), nil
	case "integer":
		return &Type{Kind: KindLong}, jsonScalar(orderedjson.Number, name, func(b []byte, out *Typed) { out.addInteger(name, b) }), nil
	case "number", "integer number":
		typ, add := jsonNumber(p, name)
		return typ, jsonScalar(orderedjson.Number, name, add), nil
	case "string":
		typ, add := jsonString(p, name)
		return typ, jsonScalar(orderedjson.String, name, add), nil
	case "object", "array":
		if !slices.ContainsFunc(y.open, p.IsSame) && y.enter(max(len(p.Names()), 1)) {
			y.open = append(y.open, p)
			typ, step, err := y.nested(p, name, types[0] == "array")
			y.leave()
			y.open = y.open[:len(y.open)-1]
			return typ, step, err
		}
	}
	return &Type{Kind: KindString}, addJSONText, nil
}

func addJSONText(t *jsontape.Tape, v jsontape.Value, out *Typed) error {
	out.addBytes(appendTapeValue(nil, t, v))
	return nil
}

func appendTapeValue(dst []byte, t *jsontape.Tape, v jsontape.Value) []byte {
	if t.Kind(v) == orderedjson.String {
		return appendString(dst, string(t.Text(v)))
	}
	return append(dst, t.Text(v)...)
}

func (t *Typed) addInteger(field string, text []byte) {
	if n, err := strconv.ParseInt(string(text), 10, 64); err == nil {
		t.addNumber(n)
	} else if exact, err := exactNumber(json.Number(text)); err == nil && exact.IsInt() && exact.Num().IsInt64() {
		t.addNumber(exact.Num().Int64())
	} else {
		t.addMisfit(field)
	}
}

// jsonNumber returns a decimal if the schema fixes the digits after the point, and otherwise a double.
func jsonNumber(p jsonschema.Property, name string) (*Type, func([]byte, *Typed)) {
	if step, err := exactNumber(json.Number(p.Step())); err == nil && step.Sign() > 0 {
		if scale, _ := step.FloatPrec(); scale <= PrecisionMax/2 {
			return &Type{Kind: KindDecimal, Precision: PrecisionMax, Scale: scale}, func(text []byte, out *Typed) {
				n, err := exactNumber(json.Number(text))
				if err != nil {
					out.addMisfit(name)
					return
				}
				if !n.Mul(n, new(big.Rat).SetInt(powerOfTen(scale))).IsInt() {
					out.noteLoss(name, "has more digits than its schema allows, and is rounded")
					n.SetString(n.FloatString(0))
				}
				out.addDecimal(name, n.Num(), PrecisionMax)
			}
		}
	}
	return &Type{Kind: KindDouble}, func(text []byte, out *Typed) {
		f, err := strconv.ParseFloat(string(text), 64)
		if err != nil {
			out.addMisfit(name)
			return
		}
		out.addFloat(f)
		if !isFloatText(text, f) {
			out.noteLoss(name, "has more digits than a double holds, and is rounded")
		}
	}
}

// isFloatText reports whether a number is how a program would write the double that is nearest to it.
func isFloatText(text []byte, f float64) bool {
	const digitsHeld, digitsOfC = 15, 17
	if len(text) <= digitsHeld && !bytes.ContainsAny(text, "eE") {
		return true
	}
	if bytes.Equal(text, strconv.AppendFloat(make([]byte, 0, 32), f, 'f', -1, 64)) {
		return true
	}
	exact, err := exactNumber(json.Number(text))
	return err == nil && slices.ContainsFunc([]int{-1, digitsOfC - 1}, func(precision int) bool {
		printed, ok := new(big.Rat).SetString(strconv.FormatFloat(f, 'e', precision, 64))
		return ok && printed.Cmp(exact) == 0
	})
}

var belowNanoseconds = lazy.Regexp(`[.,]\d{9}0*[1-9]`)

func jsonString(p jsonschema.Property, name string) (*Type, func([]byte, *Typed)) {
	switch cmp.Or(p.Formats...) {
	case "date":
		return &Type{Kind: KindDate}, func(text []byte, out *Typed) { out.addDate(name, string(text)) }
	case "date-time":
		return nanoTime(KindTimestamp), func(text []byte, out *Typed) {
			at, err := time.Parse(time.RFC3339Nano, strings.ToUpper(string(text)))
			if err != nil {
				out.addMisfit(name)
				return
			}
			if len(text) > len(localLayout) && belowNanoseconds().Match(text) {
				out.noteLoss(name, "has more digits than nanoseconds, and is rounded down")
			}
			out.addNanoTime(name, at)
		}
	}
	return &Type{Kind: KindString}, func(text []byte, out *Typed) {
		if utf8.Valid(text) { // an escape can stand for half of a character
			out.addBytes(text)
		} else {
			out.addMisfit(name)
		}
	}
}

func (t *Typed) addDate(field, text string) {
	if at, err := time.Parse(time.DateOnly, text); err == nil && at.Unix() >= firstSecond {
		t.addNumber(at.Unix() / int64(day/time.Second))
	} else {
		t.addMisfit(field)
	}
}

func (y *jsonTyper) nested(p jsonschema.Property, name string, isArray bool) (*Type, jsonStep, error) {
	if !isArray && len(p.Names()) > 0 {
		return y.object(p, name)
	}
	keyword, kind := "additionalProperties", orderedjson.Object
	if isArray {
		keyword, kind = "items", orderedjson.Array
	}
	of, err := p.Part(keyword)
	if err != nil || len(of.Types) == 0 {
		return &Type{Kind: KindString}, addJSONText, err
	}
	item, step, err := y.of(of, name)
	typ := mapOfType(&Type{Kind: KindString}, item)
	if isArray {
		typ = listOfType(item)
	}
	return typ, jsonStep(func(t *jsontape.Tape, v jsontape.Value, out *Typed) error {
		head := len(out.Cells)
		out.addNumber(0)
		for _, part := range t.Parts(v) {
			if err := out.addItem(head); err != nil {
				return err
			}
			if !isArray {
				out.addBytes(t.Text(jsontape.NameOf(part)))
			}
			if err := step.orNull(t, part, out); err != nil {
				return err
			}
		}
		return nil
	}).only(kind, name), err
}

// object gives a struct a last field, for the members that the schema does not name.
func (y *jsonTyper) object(p jsonschema.Property, name string) (*Type, jsonStep, error) {
	members, err := p.Members()
	if err != nil {
		return nil, nil, err
	}
	typ, indexes := &Type{Kind: KindStruct}, map[string]int{}
	var steps []jsonStep
	for i, member := range p.Names() {
		field, step, err := y.of(members[member], member)
		if err != nil {
			return nil, nil, err
		}
		typ.Fields = append(typ.Fields, TypedField{Name: member, Type: field})
		steps, indexes[member] = append(steps, step), i
	}
	typ.Fields = append(typ.Fields, TypedField{Name: "_other", Type: &Type{Kind: KindString}, Rare: true})
	found := make([]jsontape.Value, len(steps)) // a type does not contain itself, so one value at a time uses it
	return typ, jsonStep(func(t *jsontape.Tape, v jsontape.Value, out *Typed) error {
		clear(found)
		var others []byte
		for _, part := range t.Parts(v) {
			member := t.Text(jsontape.NameOf(part))
			if i, named := indexes[string(member)]; named {
				found[i] = part
				continue
			}
			if others == nil {
				others = []byte{'{'}
			}
			others = appendTapeValue(appendName(others, string(member)), t, part)
		}
		out.addNumber(0)
		for i, step := range steps {
			if found[i] == jsontape.Root {
				out.addNull()
			} else if err := step.orNull(t, found[i], out); err != nil {
				return err
			}
		}
		if others == nil {
			out.addNull()
		} else {
			out.addBytes(append(others, '}'))
			out.HasRare = true
		}
		return nil
	}).only(orderedjson.Object, name), nil
}
