package serde

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/big"
	"time"
)

// A Kind is a type that a column of a table can have, whichever language its schema is in.
type Kind uint8

// The comments say how a Cell holds a value of the kind.
const (
	KindBoolean        Kind = iota // Number is 0 or 1
	KindInt                        // Number
	KindLong                       // Number
	KindFloat                      // Number has the bits of a float64
	KindDouble                     // the same
	KindDecimal                    // Bytes has the unscaled value, in big-endian two's complement
	KindDate                       // Number counts days
	KindTime                       // Number counts microseconds
	KindLocalTimestamp             // the same
	KindTimestamp                  // the same
	KindString                     // Bytes, in UTF-8
	KindBinary                     // Bytes
	KindStruct                     // the cells of its fields follow
	KindParts                      // a struct whose fields belong beside each other in its parent: their names are suffixes
	KindList                       // Number counts its items, whose cells follow
	KindMap                        // the same, with a key before each item
)

const (
	// PrecisionMax is the most digits of a KindDecimal. A decimal with more, or without a fixed scale, is a string of its digits.
	PrecisionMax = 38
	// Beyond typeDepthMax levels or typesMax nested types, and where a type contains itself, a value is a string of JSON. keeps I2
	typeDepthMax, typesMax = 16, 2000
	cellsMax               = 1 << 20
)

// A Type is a tree without cycles. It is immutable.
type Type struct {
	Kind             Kind
	Precision, Scale int
	Fields           []TypedField // a list has one, and a map two
}

// A TypedField is a part of a Type.
type TypedField struct {
	Name string
	// Aliases identify the field in versions of the schema that name it differently.
	Aliases []string
	Type    *Type
	// Rare means that the schema does not name the field: it takes what the others cannot hold, and is mostly null.
	Rare bool
	// isCalled, unless it is nil, reports whether another version of the schema has a name for the field.
	isCalled func(n *renames, name string) bool
}

// A Cell is one value. No cells follow a null one.
type Cell struct {
	Null   bool
	Number int64
	Bytes  []byte
}

// A Typed is a decoded value. It shares memory with its input, and is valid until the next Read.
type Typed struct {
	Type     *Type
	SchemaID int // 0 if the value names its schema by a GUID
	Cells    []Cell
	Items    int  // of all lists and maps
	HasRare  bool // a rare field is not null
	// Loss says what the cells lack of the value, such as a number that does not fit its type. keeps I7
	Loss error
}

var (
	// ErrNoSchema marks a value that names no schema, or does so only by chance.
	ErrNoSchema = errNoSchemaRef
	// ErrUnknownSchema marks a value whose schema the registry does not have.
	ErrUnknownSchema = errors.New("its schema is unknown")
)

// A typedDecoder appends the cells of a payload, and sets its type.
type typedDecoder func(payload []byte, out *Typed) error

// A TypedReader decodes values by their schemas into cells, which unlike JSON keep each type. It is not safe for concurrent use.
type TypedReader struct {
	Registry *Registry // may be nil

	decoders map[schemaRef]typedDecoder
	out      Typed
}

// Read decodes a field of the one topic that the reader serves. Its error is ErrNoSchema, or wraps ErrUnknownSchema or ErrUnreadable,
// if it is due to the field. Any other error is due to the registry.
func (r *TypedReader) Read(ctx context.Context, f Field) (*Typed, error) {
	ref, payload, err := schemaRefOf(Field{Data: f.Data, Header: f.Header})
	if err != nil {
		return nil, ErrNoSchema
	}
	decode := r.decoders[ref]
	if decode == nil {
		if decode, err = r.load(ctx, f); err != nil {
			return nil, err
		}
		if r.decoders == nil || len(r.decoders) == cacheSize {
			r.decoders = map[schemaRef]typedDecoder{}
		}
		r.decoders[ref] = decode
	}
	r.out = Typed{SchemaID: ref.id, Cells: r.out.Cells[:0]}
	if len(payload) > inputMax {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, errTooLarge)
	}
	if err := decode(payload, &r.out); err != nil {
		return nil, shorten(fmt.Errorf("%w by its schema: %w", ErrUnreadable, err))
	}
	return &r.out, nil
}

func (r *TypedReader) load(ctx context.Context, f Field) (typedDecoder, error) {
	ref, _, err := schemaRefOf(f)
	if err != nil {
		return nil, err
	}
	s, err := r.Registry.schema(ctx, ref)
	switch _, isUnusable := errors.AsType[unusableSchemaError](err); {
	case err == nil:
	case IsUnavailable(err) || errors.Is(err, errRefused):
		return nil, err
	case isUnusable:
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	case !errors.Is(err, errMissing) && !errors.Is(err, errNoRegistry):
		return nil, err
	case f.mayBeNumber() || (ref.guid != "" && f.Header == nil):
		return nil, ErrNoSchema
	default:
		return nil, fmt.Errorf("%w: %w", ErrUnknownSchema, err)
	}
	decode, err := s.typed()
	if err != nil {
		return nil, shorten(fmt.Errorf("%w: its schema cannot be used: %w", ErrUnreadable, err))
	}
	return decode, nil
}

// SchemaID returns the id of the schema that the field names, or 0.
func (f Field) SchemaID() int {
	ref, _, err := schemaRefOf(Field{Data: f.Data, Header: f.Header})
	if err != nil {
		return 0
	}
	return ref.id
}

// SchemaRef returns the bytes by which the field names its schema, or nil.
func (f Field) SchemaRef() []byte {
	for _, b := range [][]byte{f.Header, f.Data} {
		if _, rest, ok := readSchemaRef(b); ok {
			return b[:len(b)-len(rest)]
		}
	}
	return nil
}

// HasSchemaOf reports whether the registry has the schema that a field names. r may be nil.
func (r *Registry) HasSchemaOf(ctx context.Context, f Field) (bool, error) {
	ref, _, err := schemaRefOf(f)
	if err == nil {
		_, err = r.schema(ctx, ref)
	}
	if errors.Is(err, errMissing) || errors.Is(err, errNoRegistry) {
		return false, nil
	}
	return err == nil, err
}

func (t *Typed) addNull()          { t.Cells = append(t.Cells, Cell{Null: true}) }
func (t *Typed) addNumber(n int64) { t.Cells = append(t.Cells, Cell{Number: n}) }
func (t *Typed) addBytes(b []byte) { t.Cells = append(t.Cells, Cell{Bytes: b}) }
func (t *Typed) addFloat(f float64) {
	t.addNumber(int64(math.Float64bits(f)))
}

func (t *Typed) addBoolean(b bool) {
	if b {
		t.addNumber(1)
	} else {
		t.addNumber(0)
	}
}

// addItem counts one more item of the list or map whose cell is at an index. keeps I2
func (t *Typed) addItem(head int) error {
	t.Cells[head].Number++
	t.Items++
	if len(t.Cells) > cellsMax {
		return errTooLarge
	}
	return nil
}

func (t *Typed) noteLoss(field, problem string) {
	if t.Loss == nil {
		t.Loss = fmt.Errorf("the field %.100s %s", field, problem)
	}
}

// addMisfit adds null for a value that its type cannot hold.
func (t *Typed) addMisfit(field string) {
	t.noteLoss(field, "is null, because its value is of another type than its column, or out of its range")
	t.addNull()
}

// addDecimal takes an unscaled value.
func (t *Typed) addDecimal(field string, n *big.Int, precision int) {
	if n.CmpAbs(powerOfTen(precision)) >= 0 {
		t.addMisfit(field)
		return
	}
	const size = 16
	if n.Sign() < 0 {
		n = new(big.Int).Add(n, new(big.Int).Lsh(big.NewInt(1), 8*size))
	}
	t.addBytes(n.FillBytes(make([]byte, size)))
}

// nanoTime returns the type of a timestamp with nanoseconds. Its second part has those within the microsecond.
func nanoTime(kind Kind) *Type {
	return &Type{Kind: KindParts, Fields: []TypedField{{Type: &Type{Kind: kind}}, {Name: "nanos", Type: &Type{Kind: KindInt}, Rare: true}}}
}

// addNanoTime adds the cells of a nanoTime.
func (t *Typed) addNanoTime(field string, at time.Time) {
	if at.Unix() < firstSecond || at.Unix() > lastSecond {
		t.addMisfit(field)
		return
	}
	t.addNumber(0)
	t.addNumber(at.UnixMicro())
	if nanos := at.Nanosecond() % 1000; nanos == 0 {
		t.addNull()
	} else {
		t.addNumber(int64(nanos))
		t.HasRare = true
	}
}

// A typeBudget bounds the Type of one schema.
type typeBudget struct{ depth, types int }

// enter reports whether there is room for one more nested type. If so, the caller calls leave.
func (b *typeBudget) enter(fields int) bool {
	if b.depth > 0 && (b.depth >= typeDepthMax || b.types+fields > typesMax) {
		return false
	}
	b.depth++
	b.types += fields
	return true
}

func (b *typeBudget) leave() { b.depth-- }

func listOfType(item *Type) *Type {
	return &Type{Kind: KindList, Fields: []TypedField{{Name: "element", Type: item}}}
}

func mapOfType(key, value *Type) *Type {
	return &Type{Kind: KindMap, Fields: []TypedField{{Name: "key", Type: key}, {Name: "value", Type: value}}}
}
