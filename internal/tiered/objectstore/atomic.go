package objectstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"

	minio "github.com/minio/minio-go/v7"

	"github.com/quire-log/quire/internal/base/vfs"
)

// An Atomic is a store in which other programs can read while it is written. keeps I7
type Atomic interface {
	Lister
	// Create writes an object unless its key exists, which gives ErrExists. After any error, the object may have been written.
	Create(ctx context.Context, key string, content []byte) error
	// Replace writes an object in place of any other.
	Replace(ctx context.Context, key string, content []byte) error
	// DeleteOldVersions is the function of that name, and keeps none.
	DeleteOldVersions(ctx context.Context, dir string) error
	// Location returns the absolute path or the URL by which other programs find the store. It has no parameters.
	Location() string
}

// ErrExists means that Create has found an object, or another call that creates it.
var ErrExists = errors.New("the object exists")

// TemporarySuffix ends the name of what a failed Create or Replace leaves in a directory. The name begins with its key and a dot.
const TemporarySuffix = ".tmp"

// OpenAtomic is Open for the operating system's files. Like Retrying, it repeats the calls that fail.
func OpenAtomic(address string) (Atomic, error) {
	s, err := Open(address, vfs.OS())
	if err != nil {
		return nil, err
	}
	store := s.(atomicWriter)
	if d, isDirectory := s.(*directory); isDirectory {
		root, err := filepath.Abs(d.root)
		if err != nil {
			return nil, err
		}
		d.root = filepath.ToSlash(root)
	}
	return &atomicStore{retrying{Lister: store}, store}, nil
}

type atomicWriter interface {
	Lister
	writeWhole(ctx context.Context, key string, content []byte, mayReplace bool) error
	location() string
}

type atomicStore struct {
	retrying
	store atomicWriter
}

func (s *atomicStore) Create(ctx context.Context, key string, content []byte) error {
	return s.retry(ctx, func() error { return s.store.writeWhole(ctx, key, content, false) })
}

func (s *atomicStore) Replace(ctx context.Context, key string, content []byte) error {
	return s.retry(ctx, func() error { return s.store.writeWhole(ctx, key, content, true) })
}

func (s *atomicStore) DeleteOldVersions(ctx context.Context, dir string) error {
	return s.retry(ctx, func() error { return DeleteOldVersions(ctx, s.store, dir, func(string) bool { return false }) })
}

func (s *atomicStore) Location() string { return s.store.location() }

func (d *directory) location() string { return d.root }

// writeWhole gives a complete file its name. A hard link, unlike a rename, fails if the name exists.
func (d *directory) writeWhole(ctx context.Context, key string, content []byte, mayReplace bool) error {
	temporary := key + "." + rand.Text() + TemporarySuffix
	if err := PutBytes(ctx, d, temporary, content); err != nil {
		return err
	}
	return d.run(ctx, "writing", key, func(_ context.Context, name string, _ func()) error {
		from := path.Join(d.root, temporary)
		if mayReplace {
			if err := d.files.Rename(from, name); err != nil {
				return err
			}
			return d.files.SyncDir(path.Dir(name))
		}
		err := os.Link(from, name)
		if errors.Is(err, fs.ErrExist) {
			err = ErrExists
		}
		if removal := d.files.Remove(from); !errors.Is(removal, fs.ErrNotExist) { // another writer may have tidied up
			err = errors.Join(err, removal)
		}
		return errors.Join(err, d.files.SyncDir(path.Dir(name)))
	})
}

func (b *bucket) location() string { return "s3://" + path.Join(b.name, b.prefix) }

func (b *bucket) writeWhole(ctx context.Context, key string, content []byte, mayReplace bool) error {
	if mayReplace {
		return PutBytes(ctx, b, key, content)
	}
	digest := md5.Sum(content)
	options := minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: b.encryption}
	options.SetMatchETagExcept("*")
	err := b.run(ctx, "writing", key, func(ctx context.Context, progress func()) error {
		size := int64(len(content))
		body := io.NewSectionReader(progressReaderAt{bytes.NewReader(content), ctx, progress}, 0, size)
		contentMD5 := base64.StdEncoding.EncodeToString(digest[:])
		_, err := b.client.PutObject(ctx, b.name, path.Join(b.prefix, key), body, size, contentMD5, "", options)
		return err
	})
	refusal, _ := errors.AsType[minio.ErrorResponse](err)
	if refusal.StatusCode == http.StatusPreconditionFailed || refusal.StatusCode == http.StatusConflict {
		return fmt.Errorf("%w: %w", ErrExists, err)
	}
	return err
}
