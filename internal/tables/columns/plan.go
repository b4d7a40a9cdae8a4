package columns

import (
	"math"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/tables/datafile"
	"github.com/quire-log/quire/internal/tables/iceberg"
)

// rowValuesMax bounds the values of a row's lists and maps, in which each item has one for each leaf. keeps I4
const rowValuesMax = 2 << 20

// A Plan writes the cells of one type into the leaves of one layout.
type Plan struct {
	root          *step
	absent        []int // the leaves that root does not write
	itemLeavesMax int   // of a list or a map
}

// A step writes the cells of one part of a type.
type step struct {
	source *serde.Type
	column *iceberg.Column // nil if the step only passes over its cells, or the columns of its fields are in its parent
	fields []*step

	leaves     []int // all that get null if the value is null
	absent     []int // those of a struct that no field writes
	repetition int   // the level of the items of a list or a map
	physical   parquet.Kind
	size       int // of a decimal
}

func newPlan(root *step, l *datafile.Layout) *Plan {
	p := &Plan{root: root}
	p.place(root, l, 0)
	for leaf := datafile.FixedLeaves; leaf < l.LeafCount; leaf++ {
		p.absent = append(p.absent, leaf)
	}
	p.absent = except(p.absent, root.leaves)
	return p
}

func except(all, some []int) []int {
	sorted := slices.Sorted(slices.Values(some))
	return slices.DeleteFunc(slices.Clone(all), func(leaf int) bool {
		_, found := slices.BinarySearch(sorted, leaf)
		return found
	})
}

// place finds the leaves of a step.
func (p *Plan) place(st *step, l *datafile.Layout, repetition int) {
	repeats := st.source.Kind == serde.KindList || st.source.Kind == serde.KindMap
	if repeats {
		repetition++
	}
	st.repetition = repetition
	var written []int
	for _, f := range st.fields {
		p.place(f, l, repetition)
		written = append(written, f.leaves...)
	}
	if st.column == nil {
		st.leaves = written
		return
	}
	st.leaves = l.Leaves[st.column.ID]
	st.absent = except(st.leaves, written)
	if repeats {
		p.itemLeavesMax = max(p.itemLeavesMax, len(st.leaves))
	}
	if len(st.fields) == 0 {
		physical := datafile.PhysicalType(st.column)
		st.physical, st.size = physical.Kind(), physical.Length()
	}
}

// A shredder turns the cells of a value into Parquet's values and levels.
type shredder struct {
	out   *datafile.Writer
	cells []serde.Cell // those that are left
}

func (s *shredder) addNulls(leaves []int, repetition, definition int) {
	for _, leaf := range leaves {
		s.out.Add(leaf, parquet.Value{}, repetition, definition)
	}
}

// write takes the levels that the value's parent has reached.
func (s *shredder) write(st *step, repetition, definition int) {
	cell := &s.cells[0]
	s.cells = s.cells[1:]
	if cell.Null {
		s.addNulls(st.leaves, repetition, definition)
		return
	}
	if st.column != nil && !st.column.Required {
		definition++
	}
	switch st.source.Kind {
	case serde.KindStruct, serde.KindParts:
		s.addNulls(st.absent, repetition, definition)
		for _, f := range st.fields {
			s.write(f, repetition, definition)
		}
	case serde.KindList, serde.KindMap:
		if cell.Number == 0 {
			s.addNulls(st.leaves, repetition, definition)
		}
		for range cell.Number {
			for _, f := range st.fields {
				s.write(f, repetition, definition+1)
			}
			repetition = st.repetition
		}
	default:
		if st.column != nil {
			s.out.Add(st.leaves[0], s.value(st, cell), repetition, definition)
		}
	}
}

func (s *shredder) value(st *step, cell *serde.Cell) parquet.Value {
	n := cell.Number
	if st.source.Kind == serde.KindDecimal {
		n = int64(int8(cell.Bytes[0]))
		for _, b := range cell.Bytes[1:] { // the higher bytes of a value that fits only repeat its sign
			n = n<<8 | int64(b)
		}
	}
	switch st.physical {
	case parquet.Boolean:
		return parquet.BooleanValue(n != 0)
	case parquet.Int32:
		return parquet.Int32Value(int32(n))
	case parquet.Int64:
		return parquet.Int64Value(n)
	case parquet.Float:
		return parquet.FloatValue(float32(math.Float64frombits(uint64(n))))
	case parquet.Double:
		return parquet.DoubleValue(math.Float64frombits(uint64(n)))
	case parquet.FixedLenByteArray:
		var wide [16]byte
		for i := range wide {
			wide[i] = byte(int8(cell.Bytes[0]) >> 7)
		}
		copy(wide[len(wide)-len(cell.Bytes):], cell.Bytes)
		return parquet.FixedLenByteArrayValue(s.out.Keep(wide[len(wide)-st.size:]))
	}
	return parquet.ByteArrayValue(s.out.Keep(cell.Bytes))
}
