package iceberg

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/quire-log/quire/internal/tiered/objectstore"
)

// objectBytesMax bounds an object of the metadata.
const objectBytesMax = 256 << 20

var (
	// ErrNoTable means that a directory has no version.
	ErrNoTable = errors.New("there is no table")
	// ErrConflict means that the table has a newer version than the loaded one. That may be the caller's own, if an answer was lost.
	ErrConflict = errors.New("another writer has committed to the table")
)

// A Table is one version of a table. After an error of any method, it must be loaded again.
type Table struct {
	store     objectstore.Atomic
	dir       string
	version   int64 // 0 before the first commit
	meta      metadata
	manifests []manifest
	files     []File
}

// New returns a table that its first commit creates.
func New(store objectstore.Atomic, dir string) *Table {
	return &Table{store: store, dir: dir, meta: newMetadata(uuid.NewString(), store.Location()+"/"+dir)}
}

// Load reads the newest version, and changes nothing.
func Load(ctx context.Context, store objectstore.Atomic, dir string) (*Table, error) {
	t := &Table{store: store, dir: dir}
	objects, err := t.list(ctx, metadataDir)
	if err != nil {
		return nil, err
	}
	t.version = objects.newest()
	if t.version == 0 {
		return nil, t.checkEmpty(ctx)
	}
	content, err := t.read(ctx, versionKey(t.version), objects[versionKey(t.version)])
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(content, &t.meta); err != nil {
		return nil, fmt.Errorf("%s/%s is damaged: %w", dir, versionKey(t.version), err)
	}
	if t.meta.Properties[versionProperty] != strconv.FormatInt(t.version, 10) || len(t.meta.Snapshots) == 0 {
		return nil, fmt.Errorf("another program has written %s/%s, and only quire table may write to its tables: use another URL",
			dir, versionKey(t.version))
	}
	if here := store.Location() + "/" + dir; here != t.meta.Location {
		return nil, fmt.Errorf("the table was created at %s, by which its metadata names its files: move it back from %s",
			t.meta.Location, here)
	}
	return t, t.loadManifests(ctx, objects)
}

// checkEmpty returns ErrNoTable, unless the directory has the files of a table that has lost its metadata.
func (t *Table) checkEmpty(ctx context.Context) error {
	objects, err := t.list(ctx, dataDir)
	if err != nil {
		return err
	}
	for key := range objects {
		if versionIn(objectKeyPattern(), key) == 0 {
			continue
		}
		if objects, err = t.list(ctx, metadataDir); err != nil {
			return err
		}
		if objects.newest() > 0 {
			return ErrConflict
		}
		return fmt.Errorf("%s/%s has data files, but no metadata: restore that, or delete the directory", t.store.Location(), t.dir)
	}
	return ErrNoTable
}

func (t *Table) loadManifests(ctx context.Context, objects listing) error {
	listKey := t.keyOf(t.meta.current().ManifestList)
	listed, err := readAvro[listEntry](ctx, t, listKey, objects[listKey])
	if err != nil {
		return err
	}
	for _, l := range listed {
		m := manifest{listed: l, key: t.keyOf(l.Path)}
		entries, err := readAvro[manifestEntry](ctx, t, m.key, l.Length)
		if err != nil {
			return err
		}
		for _, e := range entries {
			f, err := e.file(t.meta.Location)
			if err != nil {
				return err
			}
			if f.SchemaID < 0 || f.SchemaID >= len(t.meta.Schemas) {
				return fmt.Errorf("%s/%s has no known schema", t.dir, f.Key)
			}
			m.files = append(m.files, f)
		}
		t.manifests = append(t.manifests, m)
	}
	t.files = filesOf(t.manifests)
	// A lost end of an Avro file looks like its end.
	if counted := t.meta.current().Summary[totalFilesEntry]; counted != strconv.Itoa(len(t.files)) {
		return fmt.Errorf("the manifests of %s are damaged: they list %d files instead of %s", t.dir, len(t.files), counted)
	}
	return nil
}

func filesOf(manifests []manifest) (files []File) {
	for _, m := range manifests {
		files = append(files, m.files...)
	}
	slices.SortFunc(files, func(a, b File) int { return cmp.Compare(a.Order, b.Order) })
	return files
}

func readAvro[T any](ctx context.Context, t *Table, key string, size int64) ([]T, error) {
	content, err := t.read(ctx, key, size)
	if err != nil {
		return nil, err
	}
	items, err := decodeAvro[T](content)
	if err != nil {
		return nil, fmt.Errorf("%s/%s is damaged: %w", t.dir, key, err)
	}
	return items, nil
}

func (t *Table) read(ctx context.Context, key string, size int64) ([]byte, error) {
	if size <= 0 || size > objectBytesMax {
		return nil, objectstore.DamagedError{Err: fmt.Errorf("%s/%s is missing, empty or too large", t.dir, key)}
	}
	content := make([]byte, size)
	return content, t.store.Read(ctx, t.dir+"/"+key, 0, content)
}

func (t *Table) keyOf(location string) string {
	return strings.TrimPrefix(location, t.meta.Location+"/")
}

// A listing has the size of each object.
type listing map[string]int64

// list takes "" for the whole table.
func (t *Table) list(ctx context.Context, dir string) (listing, error) {
	objects, err := t.store.List(ctx, strings.TrimSuffix(t.dir+"/"+dir, "/"))
	sizes := listing{}
	for _, o := range objects {
		sizes[strings.TrimPrefix(o.Key, t.dir+"/")] = o.Size
	}
	return sizes, err
}

// versions are in ascending order.
func (l listing) versions() (all []int64) {
	for key := range l {
		if version := versionIn(versionKeyPattern(), key); version > 0 {
			all = append(all, version)
		}
	}
	slices.Sort(all)
	return all
}

func (l listing) newest() int64 { return slices.Max(append(l.versions(), 0)) }

// Location is the path or the URL by which readers open the table.
func (t *Table) Location() string { return t.meta.Location }

// State returns what the last commit has stored for its writer.
func (t *Table) State() string { return t.meta.Properties[stateProperty] }

// Schemas returns all versions of the columns. The index of each is its id.
func (t *Table) Schemas() []Schema { return slices.Clip(t.meta.Schemas) }

// Files returns the data files by their Order. The caller must not change them.
func (t *Table) Files() []File { return t.files }

// Committed returns the time of the last commit.
func (t *Table) Committed() time.Time { return time.UnixMilli(t.meta.LastUpdatedMs) }

// Totals adds up files.
func Totals(files []File) (rows, size int64) {
	for _, f := range files {
		rows += f.Rows
		size += f.Size
	}
	return rows, size
}

// Upload names and writes a file that only the next commit can add. keeps I2
func (t *Table) Upload(ctx context.Context, f *File, content io.ReaderAt, checksum uint32) error {
	f.checksum = checksum
	f.setKey(t.version + 1)
	return t.store.Put(ctx, t.dir+"/"+f.Key, io.NewSectionReader(content, 0, f.Size), checksum)
}

// ReadAt fills p from a position in a file.
func (t *Table) ReadAt(ctx context.Context, f File, p []byte, pos int64) error {
	return t.store.Read(ctx, t.dir+"/"+f.Key, pos, p)
}

// CheckFile reads a whole file. It returns an objectstore.DamagedError unless that is as it was written.
func (t *Table) CheckFile(ctx context.Context, f File) error {
	var checksum uint32
	part := make([]byte, min(f.Size, 4<<20))
	for pos := int64(0); pos < f.Size; pos += int64(len(part)) {
		part = part[:min(int64(len(part)), f.Size-pos)]
		if err := t.ReadAt(ctx, f, part, pos); objectstore.Damaged(err) {
			return t.damaged(f, "missing or too short")
		} else if err != nil {
			return err
		}
		checksum = objectstore.Checksum(checksum, part)
	}
	if checksum != f.checksum {
		return t.damaged(f, "damaged")
	}
	return nil
}

// CheckSizes is CheckFile for all files, as far as a listing can tell.
func (t *Table) CheckSizes(ctx context.Context) error {
	objects, err := t.list(ctx, dataDir)
	if err != nil {
		return err
	}
	for _, f := range t.files {
		if objects[f.Key] != f.Size {
			return t.damaged(f, "missing or of another size")
		}
	}
	return nil
}

func (t *Table) damaged(f File, how string) error {
	return objectstore.DamagedError{Err: fmt.Errorf("the file %s/%s is %s", t.meta.Location, f.Key, how)}
}
