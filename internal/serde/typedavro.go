package serde

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// An avroStep reads one value of a payload, and adds its cells.
type avroStep func(w *avroWalk, out *Typed) error

// An avroTyper gives the types of one schema their Type and their step.
type avroTyper struct {
	typeBudget
	open []*avroType
}

func (s *avroSchema) typed() (typedDecoder, error) {
	var typer avroTyper
	root, step := typer.of(s.root, "value")
	var w avroWalk
	return func(payload []byte, out *Typed) error {
		if s.root.Kind == "bytes" { // written without its length
			payload = append(binary.AppendVarint(nil, int64(len(payload))), payload...)
		}
		out.Type = root
		w = avroWalk{data: payload, valuesLeft: avroValuesFree + avroValuesPerByte*len(payload)}
		if err := step(&w, out); err != nil {
			return err
		}
		if w.at < len(payload) {
			return fmt.Errorf("%d bytes are left after the value", len(payload)-w.at)
		}
		return nil
	}, nil
}

// of takes the name of the field that has the type.
func (y *avroTyper) of(t *avroType, name string) (*Type, avroStep) {
	if t.logical != "" {
		return y.logical(t, name)
	}
	if t.Kind != "record" && t.Kind != "array" && t.Kind != "map" && t.Kind != "union" {
		return avroScalar(t)
	}
	isEmpty := t.Kind == "record" && len(t.fields) == 0 && y.depth > 0
	if isEmpty || slices.Contains(y.open, t) || !y.enter(len(t.fields)+len(t.branches)) {
		return y.asJSON(t)
	}
	y.open = append(y.open, t)
	defer func() {
		y.leave()
		y.open = y.open[:len(y.open)-1]
	}()
	switch t.Kind {
	case "record":
		return y.record(t)
	case "union":
		return y.union(t, name)
	}
	return y.container(t, name)
}

func avroScalar(t *avroType) (*Type, avroStep) {
	switch t.Kind {
	case "boolean":
		return &Type{Kind: KindBoolean}, func(w *avroWalk, out *Typed) error {
			err := w.value(t, 0)
			out.addBoolean(err == nil && w.data[w.at-1] == 1)
			return err
		}
	case "int":
		return &Type{Kind: KindInt}, func(w *avroWalk, out *Typed) error {
			n, err := w.int()
			out.addNumber(n)
			return err
		}
	case "long":
		return &Type{Kind: KindLong}, func(w *avroWalk, out *Typed) error {
			n, err := w.long()
			out.addNumber(n)
			return err
		}
	case "float":
		return &Type{Kind: KindFloat}, avroFixed(4, func(b []byte, out *Typed) {
			out.addFloat(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))))
		})
	case "double":
		return &Type{Kind: KindDouble}, avroFixed(8, func(b []byte, out *Typed) { out.addNumber(int64(binary.LittleEndian.Uint64(b))) })
	case "bytes", "fixed":
		return &Type{Kind: KindBinary}, avroBytes(t, func(b []byte, out *Typed) { out.addBytes(b) })
	case "string":
		return &Type{Kind: KindString}, avroString
	case "enum":
		symbols := make([][]byte, len(t.Symbols))
		for i, symbol := range t.Symbols {
			symbols[i] = []byte(symbol)
		}
		return &Type{Kind: KindString}, func(w *avroWalk, out *Typed) error {
			i, err := w.index(len(symbols), "the enum has no symbol")
			if err == nil {
				out.addBytes(symbols[i])
			}
			return err
		}
	}
	return &Type{Kind: KindString}, avroNull
}

func avroNull(_ *avroWalk, out *Typed) error {
	out.addNull()
	return nil
}

func avroString(w *avroWalk, out *Typed) error {
	b, err := w.bytes()
	if err == nil && !utf8.Valid(b) {
		return errNotUTF8
	}
	out.addBytes(b)
	return err
}

func avroFixed(size int, add func([]byte, *Typed)) avroStep {
	return func(w *avroWalk, out *Typed) error {
		err := w.skip(int64(size))
		if err == nil {
			add(w.data[w.at-size:w.at], out)
		}
		return err
	}
}

// avroBytes reads a value of the kind bytes or fixed.
func avroBytes(t *avroType, add func([]byte, *Typed)) avroStep {
	if t.Kind == "fixed" {
		return avroFixed(t.Size, add)
	}
	return func(w *avroWalk, out *Typed) error {
		b, err := w.bytes()
		if err == nil {
			add(b, out)
		}
		return err
	}
}

func (y *avroTyper) logical(t *avroType, name string) (*Type, avroStep) {
	_, isTime := avroTimeTypes[t.logical]
	switch {
	case isTime:
		return avroTime(t, name)
	case t.logical == "decimal" && t.precision <= PrecisionMax:
		return &Type{Kind: KindDecimal, Precision: t.precision, Scale: t.scale}, avroBytes(t, avroDecimal(t, name))
	case t.logical == "uuid":
		return &Type{Kind: KindString}, avroBytes(t, func(b []byte, out *Typed) { out.addBytes([]byte(uuidText(b))) })
	}
	return &Type{Kind: KindString}, avroBytes(t, func(b []byte, out *Typed) {
		if text, ok := t.appendLogicalBytes(nil, b); ok {
			out.addBytes(text)
		} else {
			out.addMisfit(name)
		}
	})
}

func avroDecimal(t *avroType, name string) func([]byte, *Typed) {
	const int64Digits = 18
	limit := powerOfTen(min(t.precision, int64Digits)).Int64()
	return func(b []byte, out *Typed) {
		if len(b) == 0 {
			out.addMisfit(name)
			return
		}
		small := int64(int8(b[0]))
		for _, next := range b[1:] {
			small = small<<8 | int64(next)
		}
		if len(b) <= 8 && -limit < small && small < limit {
			out.addBytes(b)
			return
		}
		out.addDecimal(name, fromTwosComplement(b), t.precision)
	}
}

func fromTwosComplement(b []byte) *big.Int {
	n := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	return n
}

func avroTime(t *avroType, name string) (*Type, avroStep) {
	kinds := map[TimeKind]Kind{Date: KindDate, TimeOfDay: KindTime, LocalTimestamp: KindLocalTimestamp, Timestamp: KindTimestamp}
	kind, unit := kinds[avroTimeKind(t.logical)], avroTimeTypes[t.logical].unit
	if unit == time.Nanosecond {
		return nanoTime(kind), func(w *avroWalk, out *Typed) error {
			n, err := w.long()
			out.addNanoTime(name, time.Unix(0, n))
			return err
		}
	}
	// Readers fail on a whole query for one time outside these bounds.
	factor := int64(unit / time.Microsecond)
	least, most := firstSecond*1e6/factor, ((lastSecond+1)*1e6-1)/factor
	switch kind {
	case KindDate:
		factor = 1
	case KindTime:
		least, most = 0, int64(day/unit)-1
	}
	return &Type{Kind: kind}, func(w *avroWalk, out *Typed) error {
		n, err := w.long()
		if n < least || n > most {
			out.addMisfit(name)
		} else {
			out.addNumber(n * factor)
		}
		return err
	}
}

func (y *avroTyper) record(t *avroType) (*Type, avroStep) {
	typ, steps := &Type{Kind: KindStruct}, make([]avroStep, len(t.fields))
	for i, f := range t.fields {
		field := TypedField{Name: f.name, Aliases: t.Fields[i].Aliases()}
		field.isCalled = func(n *renames, name string) bool { return n.callsAvro(t, f.name, name) }
		field.Type, steps[i] = y.of(f.typ, f.name)
		typ.Fields = append(typ.Fields, field)
	}
	return typ, func(w *avroWalk, out *Typed) error {
		out.addNumber(0)
		for i, step := range steps {
			if err := step(w, out); err != nil {
				return inField(t.fields[i].name, err)
			}
		}
		return nil
	}
}

// union gives each branch but null a part, unless there is only one.
func (y *avroTyper) union(t *avroType, name string) (*Type, avroStep) {
	typ := &Type{Kind: KindParts}
	steps, parts := make([]avroStep, len(t.branches)), make([]int, len(t.branches))
	for i, branch := range t.branches {
		steps[i], parts[i] = avroNull, -1
		if branch.Kind != "null" {
			part := TypedField{Name: strings.ReplaceAll(branch.logical, "-", "_")}
			if part.Name == "" {
				part.Name = branch.Name[strings.LastIndexByte(branch.Name, '.')+1:]
			}
			part.Type, steps[i] = y.of(branch, name)
			parts[i] = len(typ.Fields)
			typ.Fields = append(typ.Fields, part)
		}
	}
	count := len(typ.Fields)
	switch count {
	case 0:
		typ = &Type{Kind: KindString}
	case 1:
		typ = typ.Fields[0].Type
	}
	return typ, func(w *avroWalk, out *Typed) error {
		i, err := w.index(len(steps), "the union has no branch")
		if err != nil {
			return err
		}
		if count == 1 || parts[i] < 0 {
			return steps[i](w, out)
		}
		out.addNumber(0)
		for part := range count {
			if part != parts[i] {
				out.addNull()
			} else if err := steps[i](w, out); err != nil {
				return err
			}
		}
		return nil
	}
}

// container is for an array or a map.
func (y *avroTyper) container(t *avroType, name string) (*Type, avroStep) {
	item, step := y.of(t.item, name)
	typ, isMap := listOfType(item), t.Kind == "map"
	if isMap {
		typ = mapOfType(&Type{Kind: KindString}, item)
	}
	return typ, func(w *avroWalk, out *Typed) error {
		head := len(out.Cells)
		out.addNumber(0)
		var keys map[string]bool
		return w.eachItem(func() error {
			if err := out.addItem(head); err != nil {
				return err
			}
			if isMap {
				if err := avroString(w, out); err != nil {
					return err
				}
				if keys == nil {
					keys = map[string]bool{}
				}
				key := string(out.Cells[len(out.Cells)-1].Bytes)
				if keys[key] { // readers would fail on the whole file
					return errors.New("a key occurs twice")
				}
				keys[key] = true
			}
			return step(w, out)
		})
	}
}

func (y *avroTyper) asJSON(t *avroType) (*Type, avroStep) {
	var part *avroSchema
	return &Type{Kind: KindString}, func(w *avroWalk, out *Typed) (err error) {
		start := w.at
		if err := w.value(t, 0); err != nil {
			return err
		}
		if part == nil {
			if part, err = newAvroSchema(t); err != nil {
				return err
			}
		}
		text, _, err := part.decode(w.data[start:w.at])
		if string(text) == "null" {
			out.addNull()
		} else {
			out.addBytes(text)
		}
		return err
	}
}
