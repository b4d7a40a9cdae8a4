package datafile

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/zstd"

	"github.com/quire-log/quire/internal/tables/iceberg"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

const (
	// A row group ends at groupRowsMax rows, or at groupBytesMax before compression. keeps I1
	groupRowsMax, groupBytesMax = 1 << 17, 16 << 20
	// Rows go to the library when they have chunkValues values or chunkBytes of text, so that they are still in the CPU's cache.
	chunkValues, chunkBytes = 4096, 256 << 10
	pageBytes               = 128 << 10
	numberBytes             = 8
)

var compression = &zstd.Codec{Level: zstd.SpeedFastest}

// A Writer collects one file. After an error it can only be closed.
type Writer struct {
	*Layout
	out     temporaryFile
	parquet *parquet.GenericWriter[any]

	chunk  [][]parquet.Value // by leaf
	text   []byte            // of the chunk's values
	values int               // in the chunk

	rows, groupRows, groupBytes int64
	bounds                      map[int][2]int64
}

type temporaryFile struct {
	file     *os.File
	hasName  bool
	size     int64
	checksum uint32
}

func (f *temporaryFile) Write(p []byte) (int, error) {
	n, err := f.file.Write(p)
	f.size += int64(n)
	f.checksum = objectstore.Checksum(f.checksum, p[:n])
	return n, err
}

// NewWriter begins a file. The caller must close the result.
func NewWriter(l *Layout) (*Writer, error) {
	file, err := os.CreateTemp("", "quire-table-")
	if err != nil {
		return nil, fmt.Errorf("a data file is first written to TMPDIR: %w", err)
	}
	w := &Writer{Layout: l, chunk: make([][]parquet.Value, l.LeafCount), bounds: map[int][2]int64{}}
	w.out = temporaryFile{file: file, hasName: os.Remove(file.Name()) != nil} // keeps I3
	w.parquet = parquet.NewGenericWriter[any](&w.out, l.schema, parquet.Compression(compression), parquet.DataPageVersion(1),
		parquet.PageBufferSize(pageBytes), parquet.DataPageStatistics(false), parquet.SkipPageBounds("_raw"))
	return w, nil
}

// Close removes the temporary file.
func (w *Writer) Close() error {
	err := w.out.file.Close()
	if w.out.hasName {
		err = errors.Join(err, os.Remove(w.out.file.Name()))
	}
	return err
}

// Size returns the bytes of the complete row groups.
func (w *Writer) Size() int64 { return w.out.size }

// Add gives a leaf the next value of the current row. Each leaf needs at least one.
func (w *Writer) Add(leaf int, v parquet.Value, repetition, definition int) {
	w.chunk[leaf] = append(w.chunk[leaf], v.Level(repetition, definition, leaf))
	w.values++
}

// Keep returns a copy of the bytes of a value for Add.
func (w *Writer) Keep(b []byte) []byte {
	w.text = append(w.text, b...)
	return w.text[len(w.text)-len(b):]
}

// EndRow follows the values of a row.
func (w *Writer) EndRow() error {
	w.rows++
	w.groupRows++
	if w.values < chunkValues && len(w.text) < chunkBytes {
		return nil
	}
	if err := w.writeChunk(); err != nil {
		return err
	}
	return w.makeRoom(1, 1)
}

func (w *Writer) writeChunk() error {
	for leaf, values := range w.chunk {
		if err := w.writeValues(leaf, values); err != nil {
			return err
		}
		w.chunk[leaf] = values[:0]
	}
	w.groupBytes += int64(len(w.text) + numberBytes*w.values)
	w.text, w.values = w.text[:0], 0
	return nil
}

// writeValues takes the values of whole rows.
func (w *Writer) writeValues(leaf int, values []parquet.Value) error {
	if len(values) == 0 {
		return nil
	}
	if leaf == TimestampLeaf {
		w.widenBounds(values)
	}
	_, err := w.parquet.ColumnWriters()[leaf].WriteRowValues(values)
	return err
}

func (w *Writer) widenBounds(timestamps []parquet.Value) {
	bounds, known := w.bounds[timestampID]
	for _, v := range timestamps {
		switch {
		case v.IsNull():
		case known:
			bounds = [2]int64{min(bounds[0], v.Int64()), max(bounds[1], v.Int64())}
		default:
			bounds, known = [2]int64{v.Int64(), v.Int64()}, true
		}
	}
	if known {
		w.bounds[timestampID] = bounds
	}
}

// makeRoom ends the row group unless that much more fits.
func (w *Writer) makeRoom(rows, bytes int64) error {
	if w.groupRows+rows <= groupRowsMax && w.groupBytes+bytes <= groupBytesMax {
		return nil
	}
	w.groupRows, w.groupBytes = 0, 0
	return w.parquet.Flush()
}

// Upload ends the file, and gives it to a table for its next commit. f has its order and its times. Without rows, it returns none.
func (w *Writer) Upload(ctx context.Context, t *iceberg.Table, f iceberg.File) ([]iceberg.File, error) {
	if w.rows == 0 {
		return nil, nil
	}
	if err := w.writeChunk(); err != nil {
		return nil, err
	}
	if err := w.parquet.Close(); err != nil {
		return nil, err
	}
	f.SchemaID, f.Rows, f.Size, f.Bounds = w.SchemaID, w.rows, w.out.size, w.bounds
	err := t.Upload(ctx, &f, w.out.file, w.out.checksum)
	return []iceberg.File{f}, err
}
