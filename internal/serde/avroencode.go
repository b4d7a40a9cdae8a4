package serde

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/quire-log/quire/internal/serde/jsontape"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// An avroEncoder writes parsed JSON in Avro's binary encoding. It fails rather than drop or change data.
// It also bounds its work, which is exponential for nested unions. keeps I2
//
// The library's encoder is not used, because building the Go maps that it takes costs several times as much as the encoding.
type avroEncoder struct {
	tape      *jsontape.Tape
	out       []byte
	path      []pathStep       // to the value that is being written
	members   []jsontape.Value // a stack, with a value for each field of each record that is being written
	depth     int
	stepsLeft int
	// inDefault is set while a field's default is written. Defaults use Avro's own JSON encoding,
	// in which each character of a string is one byte, and logical types are ignored.
	inDefault bool
}

// A pathStep is the name of a field or a map's key, or else the index of an item.
type pathStep struct {
	name  string
	index int // -1 for a name
}

// absent stands for a member that an object lacks. The root is nobody's member.
const absent = jsontape.Root

const (
	// avroStepsFree is the work that any value may take. A longer one may take more.
	avroStepsFree = 500_000
	// bytesPerStep is how many bytes of a long scalar or path count as one step of work.
	bytesPerStep = 16
)

var errTooManySteps = errors.New(`it takes too long to encode: make it smaller, or name its unions' branches, as in {"NAME":{...}}`)

// missingFields is an error that lists the paths of all the fields that a value lacks.
type missingFields []string

func (m missingFields) Error() string {
	if len(m) == 1 {
		return fmt.Sprintf("the field %s is missing", m[0])
	}
	return fmt.Sprintf("%d fields are missing: %s", len(m), strings.Join(m, ", "))
}

// collect adds the fields of a missingFields error and returns nil. It returns any other error unchanged.
func (m *missingFields) collect(err error) error {
	if more, ok := errors.AsType[missingFields](err); ok {
		*m = append(*m, more...)
		return nil
	}
	return err
}

func (m missingFields) orNil() error {
	if len(m) == 0 {
		return nil
	}
	return m
}

// pooledTextMax bounds the texts whose encoding leaves its memory to the next.
const pooledTextMax = 64 << 10

var avroEncoders = sync.Pool{New: func() any { return &avroEncoder{tape: new(jsontape.Tape)} }}

func (s *avroSchema) encode(dst, text []byte, _ string) ([]byte, error) {
	out, err := s.root.encode(dst, text, "")
	if err != nil || s.root.Kind != "bytes" {
		return out, err
	}
	_, lengthBytes := binary.Varint(out[len(dst):]) // Confluent's deserializers expect a top-level bytes value without its length
	return slices.Delete(out, len(dst), len(dst)+lengthBytes), nil
}

// encode appends a JSON text as a value of the type. at is the path to that value, for errors.
func (t *avroType) encode(dst, text []byte, at string) ([]byte, error) {
	e := avroEncoders.Get().(*avroEncoder)
	defer e.release(len(text))
	if err := e.tape.Parse(text); err != nil {
		return nil, fmt.Errorf("it is not JSON: %w", err)
	}
	if e.out, e.stepsLeft = dst, avroStepsFree+4*len(text); at != "" {
		e.enter(at, -1)
	}
	err := e.value(t, jsontape.Root)
	switch {
	case e.stepsLeft < 0:
		return nil, errTooManySteps
	case err != nil:
		return nil, err
	}
	return e.out, nil
}

func (e *avroEncoder) release(textBytes int) {
	if textBytes <= pooledTextMax {
		e.tape.Forget()
		e.out, e.path = nil, e.path[:0]
		avroEncoders.Put(e)
	}
}

// pathText returns the path to the value that is being written, for an error.
func (e *avroEncoder) pathText() string {
	var steps []string
	for _, step := range e.path {
		if step.index >= 0 {
			step.name = strconv.Itoa(step.index)
		}
		steps = append(steps, step.name)
	}
	text := strings.Join(steps, ".")
	e.stepsLeft -= len(text) / bytesPerStep
	return text
}

func (e *avroEncoder) describePath() string {
	if len(e.path) == 0 {
		return "the value"
	}
	return "field " + e.pathText()
}

func (e *avroEncoder) enter(name string, index int) { e.path = append(e.path, pathStep{name, index}) }
func (e *avroEncoder) leave()                       { e.path = e.path[:len(e.path)-1] }

func (e *avroEncoder) writeLong(n int64) { e.out = binary.AppendVarint(e.out, n) }

func (e *avroEncoder) writeBytes(b []byte) {
	e.writeLong(int64(len(b)))
	e.out = append(e.out, b...)
}

// value writes v as the type t. After an error, it may have written a part.
func (e *avroEncoder) value(t *avroType, v jsontape.Value) (err error) {
	if e.stepsLeft--; e.stepsLeft < 0 {
		return errTooManySteps
	}
	e.depth++
	switch kind := e.tape.Kind(v); {
	case e.depth > avroDepthMax:
		err = errDeepValue
	case t.Kind == "union":
		err = e.union(t, v)
	case t.Kind == "array" && kind == orderedjson.Array:
		err = e.array(t, v)
	case t.Kind == "map" && kind == orderedjson.Object:
		err = e.entries(t, v)
	case t.Kind == "record" && kind == orderedjson.Object:
		err = e.record(t, v)
	default:
		if err = e.scalar(t, v); err != nil {
			err = fmt.Errorf("%s: %w", e.describePath(), err)
		}
	}
	e.depth--
	return err
}

func (e *avroEncoder) array(t *avroType, v jsontape.Value) error {
	if n := e.tape.Len(v); n > 0 {
		e.writeLong(int64(n))
	}
	var missing missingFields
	for i, item := range e.tape.Parts(v) {
		e.enter("", i)
		err := e.value(t.item, item)
		e.leave()
		if missing.collect(err) != nil {
			return err
		}
	}
	e.writeLong(0)
	return missing.orNil()
}

func (e *avroEncoder) nameOf(member jsontape.Value) []byte {
	return e.tape.Text(jsontape.NameOf(member))
}

// entries writes a map in the order of its keys, so that equal record keys have equal bytes.
func (e *avroEncoder) entries(t *avroType, v jsontape.Value) error {
	var members []jsontape.Value
	for _, member := range e.tape.Parts(v) {
		members = append(members, member)
		e.stepsLeft -= len(e.nameOf(member)) / bytesPerStep
	}
	e.stepsLeft -= (len(members) + e.tape.HiddenMembers(v)) / bytesPerStep
	slices.SortFunc(members, func(a, b jsontape.Value) int { return bytes.Compare(e.nameOf(a), e.nameOf(b)) })
	if len(members) > 0 {
		e.writeLong(int64(len(members)))
	}
	var missing missingFields
	for _, member := range members {
		e.writeBytes(e.nameOf(member))
		e.enter(string(e.nameOf(member)), -1)
		err := e.value(t.item, member)
		e.leave()
		if missing.collect(err) != nil {
			return err
		}
	}
	e.writeLong(0)
	return missing.orNil()
}

// record writes a JSON object as a record. A missing field gets its default, and an unknown member is an error.
func (e *avroEncoder) record(t *avroType, v jsontape.Value) error {
	first := len(e.members)
	e.members = append(e.members, make([]jsontape.Value, len(t.fields))...)
	defer func() { e.members = e.members[:first] }()
	e.stepsLeft -= (len(t.fields) + e.tape.Len(v) + e.tape.HiddenMembers(v)) / bytesPerStep
	unknown := absent
	for _, member := range e.tape.Parts(v) {
		name := e.nameOf(member)
		e.stepsLeft -= len(name) / (4 * bytesPerStep)
		if i, isField := t.fieldIndexes[string(name)]; isField {
			e.members[first+i] = member
		} else if unknown == absent {
			unknown = member
		}
	}
	var missing missingFields
	for i := range t.fields {
		if err := missing.collect(e.field(&t.fields[i], e.members[first+i])); err != nil {
			return err
		}
	}
	if unknown != absent {
		return fmt.Errorf("%s has no field %.200q", t.Name, e.nameOf(unknown))
	}
	return missing.orNil()
}

// field writes a member, or else the field's default. If there is none, or it is not of the field's type, the field is missing.
func (e *avroEncoder) field(f *avroField, member jsontape.Value) error {
	e.enter(f.name, -1)
	defer e.leave()
	if member != absent {
		return e.value(f.typ, member)
	}
	if e.stepsLeft--; e.stepsLeft < 0 {
		return errTooManySteps
	}
	if f.defaultValue == nil {
		return missingFields{e.pathText()}
	}
	tape, inDefault := e.tape, e.inDefault
	e.tape, e.inDefault = f.defaultValue, true
	err := e.value(f.typ, jsontape.Root)
	e.tape, e.inDefault = tape, inDefault
	if err != nil {
		return missingFields{e.pathText() + " (whose default is not of its type)"}
	}
	return nil
}

// isNamedBy reports whether {"NAME":VALUE} chooses this branch of a union.
func (t *avroType) isNamedBy(name string) bool {
	return strings.HasSuffix("."+t.Name, "."+name) || name == t.Kind+"."+t.logical
}

// branch writes v as one branch of a union, or nothing.
func (e *avroEncoder) branch(union *avroType, i int, v jsontape.Value) error {
	start := len(e.out)
	e.writeLong(int64(i))
	err := e.value(union.branches[i], v)
	if err != nil {
		e.out = e.out[:start]
	}
	return err
}

// union chooses a branch for v. It prefers the branch that v names, as in {"NAME":VALUE}. Next comes the first
// branch that holds v exactly, and last the branch that rounds v least. A default takes the first branch that accepts it.
func (e *avroEncoder) union(union *avroType, v jsontape.Value) (failure error) {
	kind := e.tape.Kind(v)
	e.stepsLeft -= len(union.branches) / bytesPerStep
	for i, t := range union.branches {
		isString := t.Kind == "string" && kind == orderedjson.String && !e.inDefault // more likely than bytes or an enum symbol
		if isString || (t.Kind == "null" && kind == orderedjson.Null) {
			return e.branch(union, i, v)
		}
	}
	if kind == orderedjson.Object && e.tape.Len(v) == 1 && !e.inDefault {
		var written bool
		if written, failure = e.namedBranch(union, v); written {
			return nil
		}
	}
	rounding := -1
	for i, t := range union.branches {
		isLast := i == len(union.branches)-1
		switch {
		case t.Kind == "null":
		case (!isLast || rounding >= 0) && !e.inDefault && e.rounds(t, v):
			if rounding < 0 || t.Kind == "double" {
				rounding = i
			}
		default:
			if err := e.branch(union, i, v); err == nil {
				return nil
			} else if failure == nil {
				failure = err
			}
		}
	}
	switch {
	case rounding >= 0:
		return e.branch(union, rounding, v)
	case failure == nil:
		return fmt.Errorf("%s must be null", e.describePath())
	}
	return failure
}

// namedBranch writes the only member of an object, if its name is that of a branch.
func (e *avroEncoder) namedBranch(union *avroType, object jsontape.Value) (written bool, failure error) {
	e.stepsLeft -= e.tape.HiddenMembers(object) / bytesPerStep
	for _, member := range e.tape.Parts(object) {
		name := string(e.nameOf(member))
		e.stepsLeft -= len(name) / bytesPerStep
		for i, t := range union.branches {
			if !t.isNamedBy(name) {
				continue
			}
			if failure = e.branch(union, i, member); failure == nil {
				return true, nil
			}
		}
	}
	return false, failure
}
