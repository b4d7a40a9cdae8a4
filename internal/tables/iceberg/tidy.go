package iceberg

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/tiered/objectstore"
)

// versionsKept leaves a reader time between the hint and its version.
const versionsKept = 10

// HasExpiredSnapshots reports whether a commit would drop a snapshot.
func (t *Table) HasExpiredSnapshots(now time.Time) bool { return t.meta.expired(now) > 0 }

// Tidy mends the hint, and deletes old versions and the objects that no snapshot uses. keeps I2, I3
func (t *Table) Tidy(ctx context.Context) error {
	objects, err := t.list(ctx, "")
	if err != nil {
		return err
	}
	if err := t.checkNewest(objects); err != nil {
		return err
	}
	hinted, err := t.hint(ctx, objects)
	if err == nil && hinted != t.version {
		err = t.publish(ctx)
	}
	if err != nil {
		return err
	}
	for _, key := range t.unused(objects) {
		if err := t.store.Delete(ctx, t.dir+"/"+key); err != nil {
			return err
		}
	}
	return nil
}

// unused returns keys in the order in which they can be deleted.
func (t *Table) unused(objects listing) (keys []string) {
	for _, version := range objects.versions() {
		if version <= t.version-versionsKept {
			keys = append(keys, versionKey(version))
		}
	}
	used := map[string]bool{t.keyOf(t.meta.current().ManifestList): true}
	for _, key := range t.meta.retired() {
		used[key] = true
	}
	for _, m := range t.manifests {
		used[m.key] = true
	}
	for _, f := range t.files {
		used[f.Key] = true
	}
	for _, key := range slices.Sorted(maps.Keys(objects)) {
		version := versionIn(objectKeyPattern(), key)
		isPartOfHint := strings.HasPrefix(key, hintKey+".") && strings.HasSuffix(key, objectstore.TemporarySuffix)
		if isPartOfHint || (version > 0 && version <= t.version && !used[key]) {
			keys = append(keys, key)
		}
	}
	return keys
}

// hint returns 0 if there is none, or it is being replaced.
func (t *Table) hint(ctx context.Context, objects listing) (int64, error) {
	text, err := t.read(ctx, hintKey, objects[hintKey])
	if objectstore.Damaged(err) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	return parseVersion(string(text)), nil
}

// CheckHint fails unless readers find this version, or a later one.
func (t *Table) CheckHint(ctx context.Context) error {
	objects, err := t.list(ctx, metadataDir)
	if err != nil {
		return err
	}
	hinted, err := t.hint(ctx, objects)
	if err == nil && hinted < t.version {
		return fmt.Errorf("%w: %s has %d instead of %d", ErrOldHint, hintKey, hinted, t.version)
	}
	return err
}

// ErrOldHint is an error of CheckHint.
var ErrOldHint = errors.New("readers do not find the last commit")

// DeleteOldVersions removes what a versioned bucket has kept of the deleted data files.
func (t *Table) DeleteOldVersions(ctx context.Context) error {
	return t.store.DeleteOldVersions(ctx, t.dir+"/"+dataDir)
}

// CheckStore fails unless a store refuses to create an object twice. It leaves that object, whose key no topic can have.
func CheckStore(ctx context.Context, store objectstore.Atomic) error {
	const key, text = "=tables.txt", "Each directory here is an Apache Iceberg table. Only quire table may write to it.\n"
	for range 2 {
		if err := store.Create(ctx, key, []byte(text)); errors.Is(err, objectstore.ErrExists) {
			return nil
		} else if err != nil {
			return fmt.Errorf("trying a conditional write, which needs If-None-Match in a bucket, and hard links in a directory: %w", err)
		}
	}
	return errors.New("the store ignores conditional writes (If-None-Match), so two writers could lose rows: use another one")
}
