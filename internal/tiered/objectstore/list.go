package objectstore

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"strings"
	"time"

	minio "github.com/minio/minio-go/v7"
)

// An Object is an entry of a listing.
type Object struct {
	Key      string
	Size     int64
	Modified time.Time
}

// A Lister is a Store that can list its objects. Every store that Open returns is a Lister.
type Lister interface {
	Store
	// List returns the objects whose keys begin with dir and a slash, in no order. If dir is empty, it returns all.
	List(ctx context.Context, dir string) ([]Object, error)
}

func (d *directory) List(ctx context.Context, dir string) ([]Object, error) {
	var all []Object // an abandoned call may still append to it
	var walk func(key string, progress func()) error
	walk = func(key string, progress func()) error {
		entries, err := d.files.ReadDir(path.Join(d.root, key))
		for i := 0; i < len(entries) && err == nil; i++ {
			progress()
			key := path.Join(key, entries[i].Name())
			if entries[i].IsDir() {
				err = walk(key, progress)
			} else if info, statErr := d.files.Stat(path.Join(d.root, key)); statErr == nil {
				all = append(all, Object{key, info.Size(), info.ModTime()})
			} else if !errors.Is(statErr, fs.ErrNotExist) {
				err = statErr
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // Delete removes a directory together with its last object
			return nil
		}
		return err
	}
	err := d.run(ctx, "listing", dir, func(_ context.Context, _ string, progress func()) error { return walk(dir, progress) })
	if err != nil {
		return nil, err
	}
	return all, nil
}

func (b *bucket) List(ctx context.Context, dir string) (all []Object, err error) {
	prefix := strings.TrimPrefix(path.Join(b.prefix, dir)+"/", "/")
	err = b.run(ctx, "listing", dir, func(ctx context.Context, progress func()) error {
		for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
			if o.Err != nil {
				return o.Err
			}
			progress()
			if !strings.HasSuffix(o.Key, "/") {
				all = append(all, Object{strings.TrimPrefix(dir+"/", "/") + strings.TrimPrefix(o.Key, prefix), o.Size, o.LastModified})
			}
		}
		return ctx.Err() // the listing ends silently with its context
	})
	return all, err
}
