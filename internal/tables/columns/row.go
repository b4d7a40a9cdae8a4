package columns

import (
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/tables/datafile"
)

// A Row is a record that has been decoded.
type Row struct {
	Partition int32
	*record.Record
	// KeyText is nil if the key has no readable form. KeyIsText means that it is the key's own bytes.
	KeyText   []byte
	KeyIsText bool
	SchemaID  int
	// Decoded is nil if the record has no value, or that could not be decoded. Plan goes with it.
	Decoded *serde.Typed
	Plan    *Plan
	// Problem says what the columns lack of the value. Raw then has its bytes, unless they must not be stored.
	Problem error
	Raw     []byte
}

// Timestamp returns the time that the row of a record has, in ms. It is -1 for one that readers could not show.
func Timestamp(r *record.Record) int64 {
	const endOfYear9999 = 253402300800_000
	if r.Timestamp < 0 || r.Timestamp >= endOfYear9999 {
		return -1
	}
	return r.Timestamp
}

// WriteTo adds the row to a file that has the layout of its plan. keeps I3
func (r *Row) WriteTo(w *datafile.Writer) error {
	w.Add(datafile.PartitionLeaf, parquet.Int32Value(r.Partition), 0, 0)
	w.Add(datafile.OffsetLeaf, parquet.Int64Value(int64(r.Offset)), 0, 0)
	ms := Timestamp(r.Record)
	addIf(w, datafile.TimestampLeaf, ms >= 0, parquet.Int64Value(ms*1000))
	addBytes(w, datafile.KeyLeaf, r.KeyText)
	if r.KeyIsText {
		addBytes(w, datafile.RawKeyLeaf, nil)
	} else {
		addBytes(w, datafile.RawKeyLeaf, r.Key)
	}
	addHeaders(w, r.Headers)
	addIf(w, datafile.SchemaIDLeaf, r.SchemaID != 0, parquet.Int32Value(int32(r.SchemaID)))
	w.Add(datafile.TombstoneLeaf, parquet.BooleanValue(r.Value == nil), 0, 0)
	var problem []byte
	if r.Problem != nil {
		problem = validText(r.Problem.Error())
	}
	addBytes(w, datafile.ErrorLeaf, problem)
	addBytes(w, datafile.RawLeaf, r.Raw)
	if r.Decoded == nil {
		for leaf := datafile.FixedLeaves; leaf < w.LeafCount; leaf++ {
			w.Add(leaf, parquet.Value{}, 0, 0)
		}
	} else {
		s := shredder{w, r.Decoded.Cells}
		s.addNulls(r.Plan.absent, 0, 0)
		s.write(r.Plan.root, 0, 0)
	}
	return w.EndRow()
}

func validText(text string) []byte { return []byte(strings.ToValidUTF8(text, "\uFFFD")) }

func addIf(w *datafile.Writer, leaf int, isSet bool, v parquet.Value) {
	if isSet {
		w.Add(leaf, v, 0, 1)
	} else {
		w.Add(leaf, parquet.Value{}, 0, 0)
	}
}

func addBytes(w *datafile.Writer, leaf int, b []byte) {
	if b == nil {
		w.Add(leaf, parquet.Value{}, 0, 0)
	} else {
		w.Add(leaf, parquet.ByteArrayValue(w.Keep(b)), 0, 1)
	}
}

func addHeaders(w *datafile.Writer, headers []record.Header) {
	const inList, inHeader, inValue = 1, 2, 3 // levels of definition
	if len(headers) == 0 {
		w.Add(datafile.HeaderKeyLeaf, parquet.Value{}, 0, inList)
		w.Add(datafile.HeaderValueLeaf, parquet.Value{}, 0, inList)
	}
	for i, h := range headers {
		repetition := min(i, 1)
		w.Add(datafile.HeaderKeyLeaf, parquet.ByteArrayValue(w.Keep(validText(h.Key))), repetition, inHeader)
		if h.Value == nil {
			w.Add(datafile.HeaderValueLeaf, parquet.Value{}, repetition, inHeader)
		} else {
			w.Add(datafile.HeaderValueLeaf, parquet.ByteArrayValue(w.Keep(h.Value)), repetition, inValue)
		}
	}
}
