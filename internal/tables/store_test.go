package tables_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/parquet-go/parquet-go"
	"github.com/twmb/avro/ocf"

	"github.com/quire-log/quire/internal/tiered/objectstore"
)

const location = "s3://lake"

// A bucket has objects in memory.
type bucket struct {
	mu      sync.Mutex
	objects map[string][]byte
	// changed is called after each write and deletion, with mu held.
	changed           func()
	ignoresConditions bool
}

func newBucket() *bucket { return &bucket{objects: map[string][]byte{}} }

func (b *bucket) clone() *bucket { return &bucket{objects: maps.Clone(b.objects)} }

// A connection is how one process reaches a bucket. around runs each call, unless it is nil.
type connection struct {
	*bucket
	around func(call func() error) error
}

func (c connection) do(call func() error) error {
	locked := func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		return call()
	}
	if c.around == nil {
		return locked()
	}
	return c.around(locked)
}

func (c connection) set(key string, content []byte) error {
	if content == nil {
		delete(c.objects, key)
	} else {
		c.objects[key] = content
	}
	if c.changed != nil {
		c.changed()
	}
	return nil
}

func (c connection) Put(ctx context.Context, key string, content *io.SectionReader, checksum uint32) error {
	all, err := io.ReadAll(content)
	if err != nil || objectstore.Checksum(0, all) != checksum {
		return fmt.Errorf("%s does not have its checksum (%v)", key, err)
	}
	return c.Replace(ctx, key, all)
}

func (c connection) Replace(_ context.Context, key string, content []byte) error {
	return c.do(func() error { return c.set(key, content) })
}

func (c connection) Create(_ context.Context, key string, content []byte) error {
	return c.do(func() error {
		if c.objects[key] != nil && !c.ignoresConditions {
			return objectstore.ErrExists
		}
		return c.set(key, content)
	})
}

func (c connection) Delete(_ context.Context, key string) error {
	return c.do(func() error { return c.set(key, nil) })
}

func (c connection) Read(_ context.Context, key string, pos int64, parts ...[]byte) error {
	return c.do(func() error {
		if int(pos)+len(parts[0]) > len(c.objects[key]) {
			return objectstore.DamagedError{Err: errors.New(key + " is missing")}
		}
		copy(parts[0], c.objects[key][pos:])
		return nil
	})
}

func (c connection) List(_ context.Context, dir string) (all []objectstore.Object, _ error) {
	err := c.do(func() error {
		for key, content := range c.objects {
			if dir == "" || strings.HasPrefix(key, dir+"/") {
				all = append(all, objectstore.Object{Key: key, Size: int64(len(content))})
			}
		}
		return nil
	})
	return all, err
}

func (connection) DeleteOldVersions(context.Context, string) error { return nil }
func (connection) Location() string                                { return location }
func (connection) Close()                                          {}

// A row has the columns that the tests compare.
type row struct {
	Partition int32   `parquet:"_partition_id"`
	Offset    int64   `parquet:"_offset"`
	Key       *string `parquet:"_key"`
	Value     *string `parquet:"value"`
}

func (r row) String() string {
	return fmt.Sprintf("%d/%06d %s=%s", r.Partition, r.Offset, *r.Key, *r.Value)
}

func rowsIn(content []byte) ([]row, error) {
	return parquet.Read[row](bytes.NewReader(content), int64(len(content)))
}

// The following methods read a table as another program would, and share no code with its writer.

func (b *bucket) newestVersion(table string) (newest int) {
	for key := range b.objects {
		var version int
		if _, err := fmt.Sscanf(key, table+"/metadata/v%d.metadata.json", &version); err == nil {
			newest = max(newest, version)
		}
	}
	return newest
}

// snapshots returns the manifest list of each snapshot of a version. The current one is the last.
func (b *bucket) snapshots(table, version string) (lists []string, _ error) {
	var metadata struct {
		Snapshots []struct {
			List string `json:"manifest-list"`
		}
	}
	if err := json.Unmarshal(b.objects[table+"/metadata/v"+version+".metadata.json"], &metadata); err != nil {
		return nil, fmt.Errorf("version %q: %w", version, err)
	}
	for _, s := range metadata.Snapshots {
		lists = append(lists, s.List)
	}
	return lists, nil
}

func (b *bucket) at(path string) []byte { return b.objects[strings.TrimPrefix(path, location+"/")] }

// parsed has the result of parse for each path, which is never written twice. Without it, the checks take most of the tests' time.
var parsed sync.Map

func cached[T any](b *bucket, path string, parse func([]byte) ([]T, error)) ([]T, error) {
	if b.at(path) == nil {
		return nil, errors.New(path + " is missing")
	}
	if known, found := parsed.Load(path); found {
		return known.([]T), nil
	}
	items, err := parse(b.at(path))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	parsed.Store(path, items)
	return items, nil
}

func entriesIn(content []byte) (all []map[string]any, _ error) {
	r, err := ocf.NewReader(bytes.NewReader(content))
	for err == nil {
		var entry map[string]any
		if err = r.Decode(&entry); err == nil {
			all = append(all, entry)
		}
	}
	if r == nil || !errors.Is(err, io.EOF) {
		return nil, err
	}
	return all, nil
}

// files fails unless all objects of a snapshot exist.
func (b *bucket) files(list string) (paths []string, _ error) {
	manifests, err := cached(b, list, entriesIn)
	if err != nil {
		return nil, err
	}
	for _, m := range manifests {
		entries, err := cached(b, m["manifest_path"].(string), entriesIn)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			path := e["data_file"].(map[string]any)["file_path"].(string)
			if b.at(path) == nil {
				return nil, errors.New(path + " is missing")
			}
			paths = append(paths, path)
		}
	}
	return paths, nil
}

func (b *bucket) rows(list string) (all []string, _ error) {
	paths, err := b.files(list)
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		rows, err := cached(b, path, rowsIn)
		if err != nil {
			return nil, err
		}
		for _, r := range rows {
			all = append(all, r.String())
		}
	}
	slices.Sort(all)
	return all, nil
}

// current returns the manifest list that the hint leads to.
func (b *bucket) current(table string) (string, error) {
	lists, err := b.snapshots(table, string(b.objects[table+"/metadata/version-hint.text"]))
	if err != nil {
		return "", err
	}
	return lists[len(lists)-1], nil
}
