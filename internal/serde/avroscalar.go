package serde

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/serde/jsontape"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// scalar writes a value of a primitive, enum or fixed type. It is the inverse of avroType.appendJSON.
func (e *avroEncoder) scalar(t *avroType, v jsontape.Value) error {
	kind, text := e.tape.Kind(v), e.tape.Text(v)
	isText, isNumber := kind == orderedjson.String, kind == orderedjson.Number
	if isText || isNumber {
		e.stepsLeft -= (len(text) + len(t.Symbols)) / bytesPerStep
	}
	switch {
	case t.Kind == "null" && kind == orderedjson.Null:
	case t.Kind == "boolean" && kind == orderedjson.Bool && text[0] == 't':
		e.out = append(e.out, 1)
	case t.Kind == "boolean" && kind == orderedjson.Bool:
		e.out = append(e.out, 0)
	case t.Kind == "string" && isText:
		e.writeBytes(text)
	case t.Kind == "enum":
		i := slices.IndexFunc(t.Symbols, func(symbol string) bool { return symbol == string(text) })
		if !isText || i < 0 {
			return fmt.Errorf("expected one of %s", strings.Join(t.Symbols[:min(len(t.Symbols), 20)], ", "))
		}
		e.writeLong(int64(i))
	case (t.Kind == "int" || t.Kind == "long") && (isNumber || (isText && t.logical != "" && !e.inDefault)):
		return e.integer(t, text, isText)
	case t.floatBits() > 0 && (isNumber || (isText && e.takesAsFloat(string(text)))):
		return e.float(t, text)
	case t.Kind == "bytes" || t.Kind == "fixed":
		return e.binary(t, v)
	default:
		return fmt.Errorf("it is not of the type %s", cmp.Or(t.logical, t.Name))
	}
	return nil
}

// integer writes a number, or the text of a date or a time.
func (e *avroEncoder) integer(t *avroType, text []byte, isTime bool) (err error) {
	var n int64
	if isTime {
		n, err = avroTimeTypes[t.logical].parse(string(text))
	} else if n, err = strconv.ParseInt(string(text), 10, 64); err != nil { // it may still be an integer, written as 1.0 or 1e3
		exact, inexact := exactNumber(json.Number(text))
		if inexact != nil || !exact.IsInt() || !exact.Num().IsInt64() {
			return fmt.Errorf("%.40s is not of the type %s", text, t.Kind)
		}
		n, err = exact.Num().Int64(), nil
	}
	if t.Kind == "int" && n != int64(int32(n)) {
		return fmt.Errorf("%d is too large for an int", n)
	}
	e.writeLong(n)
	return err
}

// floatBits is 0 unless the type is a float or a double.
func (t *avroType) floatBits() int {
	switch t.Kind {
	case "float":
		return 32
	case "double":
		return 64
	}
	return 0
}

// takesAsFloat accepts a string for NaN and the infinities, which JSON lacks, and for any number in a default.
func (e *avroEncoder) takesAsFloat(text string) bool {
	x, err := strconv.ParseFloat(text, 64)
	return err == nil && (e.inDefault || math.IsNaN(x) || math.IsInf(x, 0))
}

func (e *avroEncoder) float(t *avroType, text []byte) error {
	x, err := strconv.ParseFloat(string(text), t.floatBits())
	if err != nil {
		return fmt.Errorf("%.40s is too large for a %s", text, t.Kind)
	}
	if math.IsNaN(x) {
		x = math.Float64frombits(0x7ff8 << 48) // the NaN that Java and Python write; Go's has other bits
	}
	if t.Kind == "float" {
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(x)))
	} else {
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(x))
	}
	return nil
}

// rounds reports whether t is a float or a double that takes v, but cannot hold it exactly.
func (e *avroEncoder) rounds(t *avroType, v jsontape.Value) bool {
	bits := t.floatBits()
	if bits == 0 || e.tape.Kind(v) != orderedjson.Number {
		return false
	}
	text := string(e.tape.Text(v))
	e.stepsLeft -= len(text) / bytesPerStep
	x, err := strconv.ParseFloat(text, bits)
	order, isNumber := compareNumbers(string(appendFloat(nil, x, bits)), text)
	return err == nil && isNumber && order != 0
}

// binary writes bytes or a fixed.
func (e *avroEncoder) binary(t *avroType, v jsontape.Value) error {
	b, err := e.bytesOf(t, v)
	switch {
	case err != nil:
		return err
	case t.Kind == "bytes":
		e.writeBytes(b)
	case len(b) != t.Size:
		return fmt.Errorf("expected %d bytes, got %d", t.Size, len(b))
	default:
		e.out = append(e.out, b...)
	}
	return nil
}

// bytesOf accepts a string, an object {"base64":"..."}, or what appendLogicalBytes writes.
func (e *avroEncoder) bytesOf(t *avroType, v jsontape.Value) ([]byte, error) {
	kind, text := e.tape.Kind(v), e.tape.Text(v)
	isText := kind == orderedjson.String
	if encoded, ok := e.base64Of(v); ok {
		e.stepsLeft -= len(encoded) / bytesPerStep
		return base64.StdEncoding.AppendDecode(nil, encoded)
	}
	switch {
	case e.inDefault && isText:
		return latin1Bytes(string(text))
	case e.inDefault:
	case t.isDecimal() && (isText || kind == orderedjson.Number):
		return t.decimalBytes(json.Number(text))
	case t.logical == "uuid" && isText:
		if !uuidPattern().Match(text) {
			return nil, fmt.Errorf("%.40q is not a UUID", text)
		}
		return hex.DecodeString(strings.ReplaceAll(string(text), "-", ""))
	case t.logical == "duration" && kind == orderedjson.Object:
		e.stepsLeft -= len(text) / bytesPerStep
		return durationBytes(text)
	case isText:
		return text, nil
	}
	return nil, errors.New(`expected a string, or {"base64":"..."}`)
}

// base64Of returns the string in {"base64":"..."}.
func (e *avroEncoder) base64Of(v jsontape.Value) (_ []byte, ok bool) {
	if e.tape.Kind(v) != orderedjson.Object || e.tape.Len(v) != 1 {
		return nil, false
	}
	e.stepsLeft -= e.tape.HiddenMembers(v) / bytesPerStep
	for _, member := range e.tape.Parts(v) {
		v = member
	}
	return e.tape.Text(v), string(e.nameOf(v)) == "base64" && e.tape.Kind(v) == orderedjson.String
}

func latin1Bytes(text string) (b []byte, _ error) {
	for _, r := range text {
		if r > math.MaxUint8 {
			return nil, fmt.Errorf("%q is not a byte", r)
		}
		b = append(b, byte(r))
	}
	return b, nil
}
