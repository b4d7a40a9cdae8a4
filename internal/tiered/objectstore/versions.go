package objectstore

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"strings"
	"sync/atomic"

	minio "github.com/minio/minio-go/v7"
)

// A versionWatch notices from a server's responses that the bucket keeps old versions. Asking would need a permission that other
// buckets can do without.
type versionWatch struct {
	http.RoundTripper
	versioned atomic.Bool
}

func (w *versionWatch) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := w.RoundTripper.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	version := resp.Header.Get("x-amz-version-id")
	if (version != "" && version != "null") || resp.Header.Get("x-amz-delete-marker") == "true" {
		w.versioned.Store(true)
	}
	return resp, nil
}

// DeleteOldVersions removes what a versioned bucket has kept of the deleted and replaced objects in dir, unless keep accepts their key.
// It does nothing for a store that has shown no versions to this process, as a versioned one does in a Probe.
func DeleteOldVersions(ctx context.Context, s Store, dir string, keep func(key string) bool) error {
	b, isBucket := s.(*bucket)
	if !isBucket || !b.versions.versioned.Load() {
		return nil
	}
	prefix := path.Join(b.prefix, dir) + "/"
	err := b.run(ctx, "deleting old versions in", dir, func(ctx context.Context, progress func()) error {
		options := minio.ListObjectsOptions{Prefix: prefix, Recursive: true, WithVersions: true}
		for o := range b.client.ListObjectsIter(ctx, b.name, options) {
			if o.Err != nil {
				return o.Err
			}
			progress()
			if o.IsLatest || o.IsDeleteMarker || o.VersionID == "" || keep(dir+"/"+strings.TrimPrefix(o.Key, prefix)) {
				continue
			}
			if err := b.client.RemoveObject(ctx, b.name, o.Key, minio.RemoveObjectOptions{VersionID: o.VersionID}); err != nil {
				return err
			}
		}
		return ctx.Err() // the listing ends silently with its context
	})
	if err != nil {
		return fmt.Errorf("the bucket keeps old versions, so allow s3:ListBucketVersions and s3:DeleteObjectVersion: %w", err)
	}
	return nil
}
