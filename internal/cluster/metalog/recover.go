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

// The former quorum may have used leader epochs and producer ids that a copy does not know. A recovery skips at least this many.
const (
	epochsSkipped      = 1000
	producerIDsSkipped = 10_000_000
)

// byClock returns the least offset, epoch and producer id of a recovery. So a second recovery is ahead of all that the first has
// given out, although its copy knows nothing of that. The epochs last until 2097, and the ids stay below those of restored
// batches, which begin at 2^48.
func byClock(now time.Time) (_ Offset, _ Epoch, producerID int64) {
	ms := min(now.UnixMilli(), 4e12)
	return Offset(now.UnixMilli()), Epoch(ms / 2000), ms * 32
}

// Recover makes dir the log of a new quorum of one voter, with all that a copy holds. former are the addresses of the voters that
// it replaces. The new snapshot alone decides, so a crash leaves the old log or the new one, and Recover can run again. keeps I6
func Recover(fsys vfs.FS, dir string, from Contents, voter kmeta.QuorumVoter, former map[int32]string, now time.Time) error {
	offset, epoch, producerID := byClock(now)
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
	var records []kmeta.Record
	elr := from.Image.Feature(metadata.ELRVersion) > 0
	for _, r := range from.Image.Records() {
		switch r := r.(type) {
		case *kmeta.PartitionRecord:
			r.LeaderEpoch, r.PartitionEpoch = max(r.LeaderEpoch+epochsSkipped, int32(epoch)), r.PartitionEpoch+epochsSkipped
			// Without a controller no ISR has shrunk, so all its members are complete. As eligible replicas, the survivors
			// stay so when they restart before the lost brokers are fenced.
			if elr && r.Leader >= 0 {
				r.EligibleLeaderReplicas = slices.Sorted(slices.Values(slices.Concat(r.ISR, r.EligibleLeaderReplicas)))
				r.Leader, r.ISR, r.LastKnownELR = -1, []int32{}, []int32{r.Leader}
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
	snapshot := metadata.Snapshot{
		Epoch: id.Epoch, LastContainedTimestamp: now.UnixMilli(),
		KRaftVersion: &kmeta.KRaftVersion{KRaftVersion: 1}, Voters: &kmeta.KRaftVoters{Voters: []kmeta.QuorumVoter{voter}},
		Records: append(records,
			&kmeta.ProducerIDsRecord{BrokerID: -1, BrokerEpoch: -1, NextProducerID: max(from.Image.NextProducerID()+producerIDsSkipped, producerID)},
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
	if err == nil {
		_, err = ParseSnapshot(id, data)
	}
	if err == nil {
		err = fsys.MkdirAll(dir, 0o755)
	}
	if err == nil {
		err = vfs.WriteFile(fsys, path.Join(dir, id.Name()), data)
	}
	if err == nil {
		err = fsys.SyncDir(path.Dir(dir))
	}
	if err == nil {
		err = setAside(fsys, dir, id)
	}
	if err == nil { // a sole voter takes a snapshot without any segment for a lost log
		err = vfs.WriteFile(fsys, path.Join(dir, logfile.Name(id.End, logfile.LogSuffix)), nil)
	}
	return err
}

// recoveryLoss says that nobody knows what the former quorum committed after the copy ended.
func recoveryLoss(from Contents, id SnapshotID, voter int32, now time.Time) metadata.Loss {
	return metadata.Loss{
		From: from.End, To: metadata.UnknownOffset, Epoch: id.Epoch, Cause: metadata.LossRecovery, TimeMs: now.UnixMilli(),
		Detail: fmt.Sprintf("node %d rebuilt the quorum from a metadata log that was last changed at %s; later topics are unknown, "+
			"and a replica that fell behind later can be elected", voter, from.Written.UTC().Format(time.RFC3339)),
	}
}

// setAside moves the files of the former log into a folder, where they are kept and no damage in them stops the start.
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
