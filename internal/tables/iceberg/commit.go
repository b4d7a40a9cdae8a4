package iceberg

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/tiered/objectstore"
)

const (
	// manifestFiles is how many files a manifest gets. Each commit writes the manifests that have fewer again.
	manifestFiles   = 100
	totalFilesEntry = "total-data-files"
	operationEntry  = "operation"
)

// A Change is what one commit does.
type Change struct {
	Time           time.Time
	State          string
	Schemas        []Schema // those of the table, and any new ones
	Added, Removed []File
	// ForgetsRows leaves no snapshot with a row that the table no longer has. It can break a query that is running.
	ForgetsRows bool
}

// operation returns Iceberg's name for the change.
func (c Change) operation() string {
	addedRows, _ := Totals(c.Added)
	removedRows, _ := Totals(c.Removed)
	switch {
	case len(c.Removed) == 0:
		return "append"
	case len(c.Added) == 0:
		return "delete"
	case addedRows == removedRows:
		return "replace"
	}
	return "overwrite"
}

// Commit makes the next version. It also drops the snapshots that have expired. keeps I1
func (t *Table) Commit(ctx context.Context, c Change) error {
	next := *t
	next.version++
	m := &next.meta
	m.LastUpdatedMs = max(c.Time.UnixMilli(), m.LastUpdatedMs+1)
	m.Schemas, m.CurrentSchemaID = c.Schemas, len(c.Schemas)-1
	m.LastColumnID = LastID(c.Schemas[m.CurrentSchemaID].Columns)
	m.Properties = map[string]string{stateProperty: c.State, versionProperty: strconv.FormatInt(next.version, 10), "gc.enabled": "false"}
	if t.version == 0 || len(c.Added)+len(c.Removed) > 0 {
		if err := next.addSnapshot(ctx, c); err != nil {
			return err
		}
	}
	kept := m.Snapshots[m.expired(c.Time):]
	for i, s := range slices.Backward(kept) {
		if operation := s.Summary[operationEntry]; c.ForgetsRows && (operation == "delete" || operation == "overwrite") {
			kept = kept[i:]
			break
		}
	}
	m.setSnapshots(kept)
	content, err := json.Marshal(m)
	if err != nil {
		return err
	}
	err = t.store.Create(ctx, t.dir+"/"+versionKey(next.version), content)
	if errors.Is(err, objectstore.ErrExists) {
		return ErrConflict
	} else if err != nil {
		return err
	}
	*t = next
	return t.publish(ctx)
}

// addSnapshot writes the manifests and their list for a table that has its next version already.
func (t *Table) addSnapshot(ctx context.Context, c Change) error {
	s := snapshot{
		ID: rand.Int64N(math.MaxInt64) + 1, ParentID: t.meta.CurrentSnapshotID, SequenceNumber: t.meta.LastSequenceNumber + 1,
		TimestampMs: t.meta.LastUpdatedMs, SchemaID: t.meta.CurrentSchemaID,
	}
	manifests, unlisted, retired := t.without(c.Removed)
	for _, f := range c.Added {
		f.snapshotID, f.sequenceNumber = s.ID, s.SequenceNumber
		unlisted = append(unlisted, f)
	}
	for files := range slices.Chunk(unlisted, manifestFiles) {
		m, err := t.writeManifest(ctx, s, files)
		if err != nil {
			return err
		}
		manifests = append(manifests, m)
	}
	var listed []listEntry
	for _, m := range manifests {
		listed = append(listed, m.listed)
	}
	header := map[string][]byte{
		"format-version": []byte("2"), "snapshot-id": fmt.Append(nil, s.ID), "sequence-number": fmt.Append(nil, s.SequenceNumber),
	}
	content, err := encodeAvro(listSchema(), header, listed)
	if err != nil {
		return err
	}
	key := newAvroKey(t.version)
	t.manifests, t.files = manifests, filesOf(manifests)
	s.ManifestList, s.Summary = t.meta.Location+"/"+key, summarize(c, t.files)
	s.Summary[retiredEntry] = strings.Join(retired, " ")
	t.meta.Snapshots = append(slices.Clip(t.meta.Snapshots), s)
	return objectstore.PutBytes(ctx, t.store, t.dir+"/"+key, content)
}

// without returns the manifests that stay as they are, the other files that stay, and the keys of all that goes out of use.
func (t *Table) without(removed []File) (manifests []manifest, unlisted []File, retired []string) {
	gone := map[string]bool{}
	for _, f := range removed {
		gone[f.Key] = true
		retired = append(retired, f.Key)
	}
	for _, m := range t.manifests {
		left := slices.DeleteFunc(slices.Clone(m.files), func(f File) bool { return gone[f.Key] })
		if len(left) == manifestFiles {
			manifests = append(manifests, m)
		} else {
			unlisted, retired = append(unlisted, left...), append(retired, m.key)
		}
	}
	if len(t.meta.Snapshots) > 0 {
		retired = append(retired, t.keyOf(t.meta.current().ManifestList))
	}
	return manifests, unlisted, retired
}

func summarize(c Change, all []File) map[string]string {
	summary := map[string]string{
		operationEntry: c.operation(), "total-delete-files": "0", "total-position-deletes": "0", "total-equality-deletes": "0",
	}
	for prefix, files := range map[string][]File{"added": c.Added, "deleted": c.Removed, "total": all} {
		rows, _ := Totals(files)
		summary[prefix+"-data-files"], summary[prefix+"-records"] = strconv.Itoa(len(files)), strconv.FormatInt(rows, 10)
	}
	_, size := Totals(all)
	summary["total-files-size"] = strconv.FormatInt(size, 10)
	return summary
}

func (t *Table) writeManifest(ctx context.Context, s snapshot, files []File) (manifest, error) {
	m := manifest{key: newAvroKey(t.version), files: files}
	l := &m.listed
	*l = listEntry{
		Path: t.meta.Location + "/" + m.key, SequenceNumber: s.SequenceNumber, MinSequenceNumber: s.SequenceNumber, AddedSnapshotID: s.ID,
	}
	var entries []manifestEntry
	for _, f := range files {
		e := entryOf(f, t.meta.Location)
		if f.snapshotID == s.ID {
			e.Status = added
			l.AddedFiles++
			l.AddedRows += f.Rows
		} else {
			l.ExistingFiles++
			l.ExistingRows += f.Rows
		}
		l.MinSequenceNumber = min(l.MinSequenceNumber, f.sequenceNumber)
		entries = append(entries, e)
	}
	schema, err := json.Marshal(t.meta.Schemas[s.SchemaID])
	if err != nil {
		return m, err
	}
	content, err := encodeAvro(manifestSchema(), map[string][]byte{
		"schema": schema, "schema-id": fmt.Append(nil, s.SchemaID), "partition-spec": []byte("[]"), "partition-spec-id": []byte("0"),
		"format-version": []byte("2"), "content": []byte("data"),
	}, entries)
	if err != nil {
		return m, err
	}
	l.Length = int64(len(content))
	return m, objectstore.PutBytes(ctx, t.store, t.dir+"/"+m.key, content)
}

// publish points the hint at the table's version. A writer that is suspended meanwhile would turn the hint back. So it then looks again,
// and follows the newest version until that stands still.
func (t *Table) publish(ctx context.Context) error {
	const attemptsMax = 5
	var hinted int64
	for range attemptsMax {
		objects, err := t.list(ctx, metadataDir)
		if err != nil {
			return err
		}
		if objects.newest() == hinted {
			return t.checkNewest(objects)
		}
		hinted = objects.newest()
		if err := t.store.Replace(ctx, t.dir+"/"+hintKey, strconv.AppendInt(nil, hinted, 10)); err != nil {
			return err
		}
	}
	return ErrConflict
}

// checkNewest keeps I3.
func (t *Table) checkNewest(objects listing) error {
	_, hasParent := objects[versionKey(t.version-1)]
	if objects.newest() != t.version || (!hasParent && t.version > 1) {
		return ErrConflict
	}
	return nil
}
