// Package metafiles reads the files of a metadata log for tests. It shares no code with package metalog, so that
// the two can be compared.
package metafiles

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
)

// A Log is the newest snapshot in a directory, and the batches that continue it.
type Log struct {
	Snapshot    metadata.Snapshot // empty if there is none
	SnapshotEnd record.Offset
	Batches     []record.Batch
}

// Read reads the metadata log in dir. A segment ends at its first damaged batch.
func Read(fsys vfs.FS, dir string) (Log, error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return Log{}, err
	}
	var snapshot string
	var batches []record.Batch
	for _, e := range entries { // in the order of their offsets
		switch path.Ext(e.Name()) {
		case ".checkpoint":
			snapshot = e.Name()
		case ".log":
			data, err := vfs.ReadFile(fsys, path.Join(dir, e.Name()))
			if err != nil {
				return Log{}, err
			}
			batches = append(batches, split(data)...)
		}
	}
	var l Log
	if snapshot != "" {
		if err := l.readSnapshot(fsys, dir, snapshot); err != nil {
			return Log{}, fmt.Errorf("%s: %w", snapshot, err)
		}
	}
	for _, b := range batches {
		if b.LastOffset()+1 == l.SnapshotEnd && b.LeaderEpoch() != l.Snapshot.Epoch {
			break // the snapshot has replaced this log
		}
		if b.BaseOffset() == l.End() {
			l.Batches = append(l.Batches, b)
		}
	}
	return l, nil
}

func split(data []byte) (batches []record.Batch) {
	for {
		b, err := record.FirstBatch(data)
		if err != nil || !b.ChecksumValid() {
			return batches
		}
		batches = append(batches, b)
		data = data[len(b):]
	}
}

func (l *Log) readSnapshot(fsys vfs.FS, dir, name string) error {
	data, err := vfs.ReadFile(fsys, path.Join(dir, name))
	if err != nil {
		return err
	}
	snapshot, err := metadata.ReadSnapshot(data)
	if err != nil {
		return err
	}
	l.Snapshot = *snapshot
	_, err = fmt.Sscanf(name, "%d-", &l.SnapshotEnd)
	return err
}

// End is the offset after the last record.
func (l Log) End() record.Offset {
	if len(l.Batches) == 0 {
		return l.SnapshotEnd
	}
	return l.Batches[len(l.Batches)-1].LastOffset() + 1
}

// Voters returns the last voters record, or nil if the voters are those of the configuration.
func (l Log) Voters() ([]kmeta.QuorumVoter, error) {
	for _, b := range slices.Backward(l.Batches) {
		if voters, err := VotersIn(b); voters != nil || err != nil {
			return voters, err
		}
	}
	if l.Snapshot.Voters == nil {
		return nil, nil
	}
	return l.Snapshot.Voters.Voters, nil
}

// VotersIn returns the last voters record of a batch, or nil.
func VotersIn(b record.Batch) (voters []kmeta.QuorumVoter, err error) {
	if !b.IsControl() {
		return nil, nil
	}
	var r record.Reader
	if err := r.Reset(b, len(b)); err != nil {
		return nil, err
	}
	for r.Next() {
		kind, err := record.ParseControlKey(r.Record().Key)
		if err != nil {
			return nil, err
		}
		control, _, err := kmeta.ReadControl(int16(kind), bytes.Clone(r.Record().Value))
		if err != nil {
			return nil, err
		}
		if v, ok := control.(*kmeta.KRaftVoters); ok {
			voters = v.Voters
		}
	}
	return voters, r.Err()
}

// Describe returns equal texts for equal sets of voters.
func Describe(voters []kmeta.QuorumVoter) string {
	var texts []string
	for _, v := range voters {
		texts = append(texts, fmt.Sprint(v.VoterID, " ", v.VoterDirectoryID, " ", v.Endpoints))
	}
	slices.Sort(texts)
	return strings.Join(texts, ", ")
}
