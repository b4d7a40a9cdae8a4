package iceberg

import (
	"bytes"
	"compress/flate"
	_ "embed"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/avro"
	"github.com/twmb/avro/ocf"
)

var (
	//go:embed manifest.avsc
	manifestSchemaText string
	//go:embed manifestlist.avsc
	listSchemaText string

	manifestSchema = sync.OnceValue(func() *avro.Schema { return avro.MustParse(manifestSchemaText) })
	listSchema     = sync.OnceValue(func() *avro.Schema { return avro.MustParse(listSchemaText) })
)

// A manifest is an object that lists data files.
type manifest struct {
	listed listEntry
	key    string
	files  []File
}

// A listEntry describes a manifest in a snapshot's manifest list.
type listEntry struct {
	Path              string `avro:"manifest_path"`
	Length            int64  `avro:"manifest_length"`
	SpecID            int32  `avro:"partition_spec_id"`
	Content           int32  `avro:"content"`
	SequenceNumber    int64  `avro:"sequence_number"`
	MinSequenceNumber int64  `avro:"min_sequence_number"`
	AddedSnapshotID   int64  `avro:"added_snapshot_id"`
	AddedFiles        int32  `avro:"added_files_count"`
	ExistingFiles     int32  `avro:"existing_files_count"`
	DeletedFiles      int32  `avro:"deleted_files_count"`
	AddedRows         int64  `avro:"added_rows_count"`
	ExistingRows      int64  `avro:"existing_rows_count"`
	DeletedRows       int64  `avro:"deleted_rows_count"`
}

// The status of a manifestEntry.
const existing, added = 0, 1

type manifestEntry struct {
	Status             int32    `avro:"status"`
	SnapshotID         int64    `avro:"snapshot_id"`
	SequenceNumber     int64    `avro:"sequence_number"`
	FileSequenceNumber int64    `avro:"file_sequence_number"`
	File               dataFile `avro:"data_file"`
}

type dataFile struct {
	Content     int32    `avro:"content"`
	Path        string   `avro:"file_path"`
	Format      string   `avro:"file_format"`
	Partition   struct{} `avro:"partition"`
	Rows        int64    `avro:"record_count"`
	Size        int64    `avro:"file_size_in_bytes"`
	LowerBounds *[]bound `avro:"lower_bounds"`
	UpperBounds *[]bound `avro:"upper_bounds"`
}

type bound struct {
	ColumnID int32  `avro:"key"`
	Value    []byte `avro:"value"`
}

func entryOf(f File, location string) manifestEntry {
	var bounds [2][]bound
	for _, id := range slices.Sorted(maps.Keys(f.Bounds)) {
		for i, n := range f.Bounds[id] {
			bounds[i] = append(bounds[i], bound{int32(id), binary.LittleEndian.AppendUint64(nil, uint64(n))})
		}
	}
	return manifestEntry{existing, f.snapshotID, f.sequenceNumber, f.sequenceNumber, dataFile{
		Path: location + "/" + f.Key, Format: "PARQUET", Rows: f.Rows, Size: f.Size, LowerBounds: &bounds[0], UpperBounds: &bounds[1],
	}}
}

func (e manifestEntry) file(location string) (File, error) {
	f := File{
		Key: strings.TrimPrefix(e.File.Path, location+"/"), Rows: e.File.Rows, Size: e.File.Size, Bounds: map[int][2]int64{},
		snapshotID: e.SnapshotID, sequenceNumber: e.SequenceNumber,
	}
	for i, bounds := range []*[]bound{e.File.LowerBounds, e.File.UpperBounds} {
		if bounds == nil {
			continue
		}
		for _, b := range *bounds {
			pair := f.Bounds[int(b.ColumnID)]
			if _, err := binary.Decode(b.Value, binary.LittleEndian, &pair[i]); err != nil {
				return f, err
			}
			f.Bounds[int(b.ColumnID)] = pair
		}
	}
	return f, f.parseKey()
}

func encodeAvro[T any](schema *avro.Schema, header map[string][]byte, items []T) ([]byte, error) {
	var out bytes.Buffer
	codec := ocf.DeflateCodec(flate.BestSpeed) // which every reader has
	w, err := ocf.NewWriter(&out, schema, ocf.WithMetadata(header), ocf.WithCodec(codec))
	if err != nil {
		return nil, err
	}
	for i := range items {
		if err := w.Encode(&items[i]); err != nil {
			return nil, err
		}
	}
	err = w.Close()
	return out.Bytes(), err
}

func decodeAvro[T any](content []byte) (items []T, _ error) {
	r, err := ocf.NewReader(bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	for {
		var item T
		switch err := r.Decode(&item); {
		case errors.Is(err, io.EOF):
			return items, nil
		case err != nil:
			return nil, err
		}
		items = append(items, item)
	}
}
