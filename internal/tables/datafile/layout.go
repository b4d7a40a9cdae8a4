package datafile

import (
	"cmp"
	"math"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/quire-log/quire/internal/tables/iceberg"
)

// The leaves of the columns that every table has. The others follow them.
const (
	PartitionLeaf = iota
	OffsetLeaf
	TimestampLeaf
	KeyLeaf
	RawKeyLeaf
	HeaderKeyLeaf
	HeaderValueLeaf
	SchemaIDLeaf
	TombstoneLeaf
	ErrorLeaf
	RawLeaf
	FixedLeaves
)

const timestampID = 3

// FixedColumns returns the columns that every table has. Iceberg keeps the name _partition for itself.
func FixedColumns() []*iceberg.Column {
	header := &iceberg.Column{ID: 11, Name: "element", Required: true, Kind: iceberg.Struct, Fields: []*iceberg.Column{
		{ID: 12, Name: "key", Required: true, Kind: iceberg.String},
		{ID: 13, Name: "value", Kind: iceberg.Binary},
	}}
	return []*iceberg.Column{
		{ID: 1, Name: "_partition_id", Required: true, Kind: iceberg.Int},
		{ID: 2, Name: "_offset", Required: true, Kind: iceberg.Long},
		{ID: timestampID, Name: "_timestamp", Kind: iceberg.TimestampTZ},
		{ID: 4, Name: "_key", Kind: iceberg.String},
		{ID: 5, Name: "_key_raw", Kind: iceberg.Binary},
		{ID: 6, Name: "_headers", Kind: iceberg.List, Fields: []*iceberg.Column{header}},
		{ID: 7, Name: "_schema_id", Kind: iceberg.Int},
		{ID: 8, Name: "_tombstone", Required: true, Kind: iceberg.Boolean},
		{ID: 9, Name: "_error", Kind: iceberg.String},
		{ID: 10, Name: "_raw", Kind: iceberg.Binary},
	}
}

// A Layout is a schema as Parquet has it, with its columns in the order of their ids.
type Layout struct {
	SchemaID int
	// Leaves has the indexes of the leaves of each column, by its id.
	Leaves    map[int][]int
	LeafCount int
	schema    *parquet.Schema
}

// NewLayout takes a schema that has the FixedColumns.
func NewLayout(s iceberg.Schema) *Layout {
	l := &Layout{SchemaID: s.ID, Leaves: map[int][]int{}}
	byID := slices.SortedFunc(slices.Values(s.Columns), func(a, b *iceberg.Column) int { return cmp.Compare(a.ID, b.ID) })
	l.schema = parquet.NewSchema("table", l.group(byID))
	return l
}

// An orderedGroup has its fields in their own order, and not in that of their names.
type orderedGroup struct {
	parquet.Group
	fields []parquet.Field
}

func (g orderedGroup) Fields() []parquet.Field { return g.fields }

func (l *Layout) group(columns []*iceberg.Column) parquet.Node {
	g := orderedGroup{Group: parquet.Group{}}
	for _, c := range columns {
		g.Group[c.Name] = l.node(c)
		g.fields = append(g.fields, parquet.Group{c.Name: g.Group[c.Name]}.Fields()...)
	}
	return g
}

func (l *Layout) node(c *iceberg.Column) parquet.Node {
	first := l.LeafCount
	var n parquet.Node
	switch c.Kind {
	case iceberg.Struct:
		n = l.group(c.Fields)
	case iceberg.List:
		n = parquet.List(l.node(c.Fields[0]))
	case iceberg.Map:
		n = parquet.Map(l.node(c.Fields[0]), l.node(c.Fields[1]))
	default:
		n = parquet.Encoded(leaf(c), &parquet.Plain)
		l.LeafCount++
	}
	for i := first; i < l.LeafCount; i++ {
		l.Leaves[c.ID] = append(l.Leaves[c.ID], i)
	}
	if !c.Required {
		n = parquet.Optional(n)
	}
	return parquet.FieldID(n, c.ID)
}

func leaf(c *iceberg.Column) parquet.Node {
	switch c.Kind {
	case iceberg.Boolean:
		return parquet.Leaf(parquet.BooleanType)
	case iceberg.Int:
		return parquet.Leaf(parquet.Int32Type)
	case iceberg.Long:
		return parquet.Leaf(parquet.Int64Type)
	case iceberg.Float:
		return parquet.Leaf(parquet.FloatType)
	case iceberg.Double:
		return parquet.Leaf(parquet.DoubleType)
	case iceberg.Decimal:
		return parquet.Decimal(c.Scale, c.Precision, decimalType(c.Precision))
	case iceberg.Date:
		return parquet.Date()
	case iceberg.Time:
		return parquet.TimeAdjusted(parquet.Microsecond, false)
	case iceberg.Timestamp, iceberg.TimestampTZ:
		return parquet.TimestampAdjusted(parquet.Microsecond, c.Kind == iceberg.TimestampTZ)
	case iceberg.String:
		return parquet.String()
	}
	return parquet.Leaf(parquet.ByteArrayType)
}

// PhysicalType returns how the values of a column without fields are stored.
func PhysicalType(c *iceberg.Column) parquet.Type { return leaf(c).Type() }

// decimalType returns the physical type that Iceberg prescribes for a precision.
func decimalType(precision int) parquet.Type {
	const int32Digits, int64Digits = 9, 18
	switch {
	case precision <= int32Digits:
		return parquet.Int32Type
	case precision <= int64Digits:
		return parquet.Int64Type
	}
	bits := float64(precision)*math.Log2(10) + 1
	return parquet.FixedLenByteArrayType(int(math.Ceil(bits / 8)))
}
