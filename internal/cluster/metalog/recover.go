package metalog

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// The former quorum may have used leader epochs and producer ids that are missing from the recovered copy of its log. A recovery skips
// at least this many of each.
const (
	epochsSkipped      = 1000
	producerIDsSkipped = 10_000_000
)

// minimumsAt derives the lowest offset, epoch and producer id of a recovery from the time. So a second recovery starts beyond all that
// the first has used, even if its copy of the log predates the first. The epochs last until 2097, and the producer ids stay below those
// of restored batches, which begin at 2^48.
func minimumsAt(now time.Time) (_ Offset, _ Epoch, producerID int64) {
	ms := min(now.UnixMilli(), 4e12)
	return Offset(now.UnixMilli()), Epoch(ms / 2000), ms * 32
}

// Recover writes into dir the log of a new quorum with one voter, with all the metadata in from. former has the addresses of the
// replaced voters. Writing the new snapshot is the commit point, so a crash leaves the old log or the new one, and Recover can run
// again. keeps I6
func Recover(fsys vfs.FS, dir string, from Contents, voter kmeta.QuorumVoter, former map[int32]string, now time.Time) error {
	offset, epoch, producerID := minimumsAt(now)
	id := SnapshotID{End: max(from.End+1<<30, offset), Epoch: max(from.Epoch+epochsSkipped, epoch)}
	marker, err := metadata.RecoveryConfig(metadata.Recovery{Start: id.End, FromEpoch: from.Epoch, FromEnd: from.End, Voters: former})
	if err != nil {
		return err
	}
	lossChanges := from.Image.LossConfigs([]metadata.Loss{recoveryLoss(from, id, voter.VoterID, now)})
	replaced := map[string]bool{metadata.RecoveryKey: true}
	for _, change := range lossChanges {
		replaced[change.Key] = true
	}
	records := recoveredRecords(from.Image, epoch, replaced)
	nextProducerID := max(from.Image.NextProducerID()+producerIDsSkipped, producerID)
	snapshot := metadata.Snapshot{
		Epoch: id.Epoch, LastContainedTimestamp: now.UnixMilli(),
		KRaftVersion: &kmeta.KRaftVersion{KRaftVersion: 1}, Voters: &kmeta.KRaftVoters{Voters: []kmeta.QuorumVoter{voter}},
		Records: append(records,
			&kmeta.ProducerIDsRecord{BrokerID: -1, BrokerEpoch: -1, NextProducerID: nextProducerID},
			marker.Record()),
	}
	if len(voter.Endpoints) == 0 { // a single node without a controller listener stays a static quorum
		snapshot.KRaftVersion, snapshot.Voters = nil, nil
	}
	for _, change := range lossChanges {
		if change.Value != "" {
			snapshot.Records = append(snapshot.Records, change.Record())
		}
	}
	data, err := snapshot.AppendTo(nil, now.UnixMilli())
	if err != nil {
		return err
	}
	return replaceLog(fsys, dir, id, data)
}

// recoveredRecords returns the records of img as the new quorum starts with them. Each partition gets a leader epoch of at least epoch.
// The producer ids and the broker configs in replaced are left out, because Recover writes new ones.
func recoveredRecords(img *metadata.Image, epoch Epoch, replaced map[string]bool) (records []kmeta.Record) {
	elr := img.Feature(metadata.ELRVersion) > 0
	for _, r := range img.Records() {
		switch r := r.(type) {
		case *kmeta.PartitionRecord:
			r.LeaderEpoch = max(r.LeaderEpoch+epochsSkipped, int32(epoch))
			r.PartitionEpoch += epochsSkipped
			metadata.RemoveLimits(r) // the lost metadata may have raised them
			// No ISR has shrunk without a controller, so its members have all committed records. They move to the ELR, where the
			// surviving brokers stay eligible even if they restart before the lost brokers are fenced.
			if elr && r.Leader >= 0 {
				r.EligibleLeaderReplicas = slices.Sorted(slices.Values(slices.Concat(r.ISR, r.EligibleLeaderReplicas)))
				r.LastKnownELR = []int32{r.Leader}
				r.Leader, r.ISR = -1, []int32{}
			}
		case *kmeta.RegisterBrokerRecord:
			r.Fenced = r.Fenced || elr
		case *kmeta.ProducerIDsRecord:
			continue
		case *kmeta.ConfigRecord:
			if r.ResourceType == metadata.BrokerResource && replaced[r.Name] {
				continue
			}
		}
		records = append(records, r)
	}
	return records
}

// replaceLog checks and writes a snapshot, and then replaces the former log in dir by an empty one that starts at the snapshot's end.
func replaceLog(fsys vfs.FS, dir string, id SnapshotID, snapshot []byte) error {
	if _, err := ParseSnapshot(id, snapshot); err != nil {
		return err
	}
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := vfs.WriteFile(fsys, path.Join(dir, id.Name()), snapshot); err != nil {
		return err
	}
	if err := fsys.SyncDir(path.Dir(dir)); err != nil {
		return err
	}
	if err := setAside(fsys, dir, id); err != nil {
		return err
	}
	// Without a segment beside the snapshot, a sole voter would conclude that its log was lost.
	return vfs.WriteFile(fsys, path.Join(dir, logfile.Name(id.End, logfile.LogSuffix)), nil)
}

// recoveryLoss returns the possible loss of a recovery: the former quorum may have committed records after the end of the copy.
func recoveryLoss(from Contents, id SnapshotID, voter int32, now time.Time) metadata.Loss {
	return metadata.Loss{
		From: from.End, To: metadata.UnknownOffset, Epoch: id.Epoch, Cause: metadata.LossRecovery, TimeMs: now.UnixMilli(),
		Detail: fmt.Sprintf("node %d rebuilt the quorum from a metadata log that was last changed at %s; later topics are unknown, "+
			"and a replica that fell behind later can be elected", voter, from.Written.UTC().Format(time.RFC3339)),
	}
}

// setAside moves the files of the former log into a subfolder. They are kept there, and damage in them cannot stop the startup.
func setAside(fsys vfs.FS, dir string, kept SnapshotID) error {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	start := logfile.Name(kept.End, "")
	folder := path.Join(dir, "before-recovery-"+start)
	if err := fsys.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	for _, e := range entries {
		if !e.IsDir() && !strings.HasPrefix(e.Name(), start) && e.Name() != "partition.metadata" {
			if err := fsys.Rename(path.Join(dir, e.Name()), path.Join(folder, e.Name())); err != nil {
				return err
			}
		}
	}
	if err := fsys.SyncDir(folder); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}
