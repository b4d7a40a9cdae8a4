package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/storage/logfile"
)

func (p *plan) findMetadataLog() (found string, _ error) {
	for _, dir := range p.dirs {
		if _, err := p.fs.Stat(dir); err != nil {
			return "", err
		}
		name := path.Join(dir, storage.MetadataPartition.String())
		if _, err := p.fs.Stat(name); errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return "", err
		}
		if found != "" {
			return "", fmt.Errorf("%s and %s are metadata logs: name the directories of one node", found, name)
		}
		found = name
	}
	if found == "" {
		return "", fmt.Errorf("no directory holds %s: name all log directories of the node, and its metadata.log.dir",
			storage.MetadataPartition)
	}
	return found, nil
}

// find plans all steps. keeps I1
func (p *plan) find(ctx context.Context, metadataLog string) error {
	contents, err := metalog.Inspect(p.fs, metadataLog, false)
	if err != nil {
		return fmt.Errorf("%w: restore the directory from a backup", err)
	}
	node, err := p.findMetas(contents)
	if err != nil {
		return err
	}
	for _, dir := range p.dirs {
		if err := p.findTopicIDs(dir, contents.Image, node); err != nil {
			return err
		}
	}
	if p.putBack != "" {
		if err := p.findPutBack(ctx, contents.Image, node); err != nil {
			return err
		}
	}
	return p.findCut(metadataLog, contents, node)
}

// findMetas plans the meta.properties of the directories that hold logs. It returns the node id.
func (p *plan) findMetas(contents metalog.Contents) (int32, error) {
	owner := p.given
	var damaged []string
	for _, dir := range p.dirs {
		meta, exists, err := logdir.Formatted(p.fs, dir)
		switch {
		case err != nil && !exists:
			return 0, err
		case err != nil || meta.ClusterID == "" || meta.NodeID < 0:
			damaged = append(damaged, dir)
			continue
		case owner.ClusterID != "" && owner.ClusterID != meta.ClusterID, owner.NodeID >= 0 && owner.NodeID != meta.NodeID:
			return 0, fmt.Errorf("%s belongs to node %d of cluster %s, which contradicts the other arguments",
				dir, meta.NodeID, meta.ClusterID)
		}
		owner = meta
	}
	if brokers := slices.Collect(contents.Image.Brokers()); owner.NodeID < 0 && len(brokers) == 1 && isAlone(contents, brokers[0].ID) {
		owner.NodeID = brokers[0].ID
	}
	if owner.ClusterID == "" || owner.NodeID < 0 {
		return 0, errors.New("no directory says whose it is: add --cluster-id and --node-id. The node's log has both, " +
			"and every other node's meta.properties has the cluster id")
	}
	for _, dir := range damaged {
		logs, err := p.logsIn(dir)
		if err != nil {
			return 0, err
		}
		if len(logs) == 0 {
			return 0, fmt.Errorf("%s holds no log: mount the right volume, or format it with quire kafka-storage format", dir)
		}
		meta := owner
		meta.DirectoryID = cmp.Or(directoryID(contents, owner.NodeID, logs), kmeta.RandomUUID())
		p.add(func() error { return logdir.ReplaceMeta(p.fs, dir, meta) },
			"Write %s/meta.properties: cluster %s, node %d, directory %s.", dir, meta.ClusterID, meta.NodeID, meta.DirectoryID)
	}
	return owner.NodeID, nil
}

// isAlone reports whether the metadata knows no other node.
func isAlone(contents metalog.Contents, node int32) bool {
	for b := range contents.Image.Brokers() {
		if b.ID != node {
			return false
		}
	}
	for c := range contents.Image.Controllers() {
		if c.ID != node {
			return false
		}
	}
	return !slices.ContainsFunc(contents.Voters.Members, func(v kmeta.QuorumVoter) bool { return v.VoterID != node })
}

// directoryID returns the id by which the metadata knows the node's directory with those logs, or zero.
func directoryID(contents metalog.Contents, node int32, logs []storage.TopicPartition) kmeta.UUID {
	for _, v := range contents.Voters.Members {
		if v.VoterID == node && slices.Contains(logs, storage.MetadataPartition) {
			return v.VoterDirectoryID
		}
	}
	for _, tp := range logs {
		if t := hostedTopic(contents.Image, node, tp); t != nil {
			if id := t.Partitions[tp.Partition].Directory(node); !id.IsReserved() {
				return id
			}
		}
	}
	return kmeta.UUID{}
}

// hostedTopic returns nil unless the metadata gives the node a replica of the partition.
func hostedTopic(img *metadata.Image, node int32, tp storage.TopicPartition) *metadata.Topic {
	t := img.Topic(tp.Topic)
	if t == nil || int(tp.Partition) >= len(t.Partitions) || !slices.Contains(t.Partitions[tp.Partition].Replicas, node) {
		return nil
	}
	return t
}

func (p *plan) logsIn(dir string) (logs []storage.TopicPartition, _ error) {
	entries, err := p.fs.ReadDir(dir)
	for _, e := range entries {
		if tp, kind, ok := logfile.ParseDirName(e.Name()); ok && kind == logfile.DirLive && e.IsDir() {
			logs = append(logs, tp)
		}
	}
	return logs, err
}

// findTopicIDs plans each partition.metadata that is missing or malformed. It takes the topic id from the node's own metadata log,
// which has not moved on since the node stopped.
func (p *plan) findTopicIDs(dir string, img *metadata.Image, node int32) error {
	logs, err := p.logsIn(dir)
	if err != nil {
		return err
	}
	for _, tp := range logs {
		name := path.Join(dir, tp.String(), logfile.PartitionMetadata)
		stored, err := storage.ReadPartitionMetadata(p.fs, name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, storage.ErrPartitionMetadata) {
			return err
		}
		id := kmeta.MetadataTopicID
		if tp != storage.MetadataPartition {
			t := hostedTopic(img, node, tp)
			if t == nil || err == nil {
				continue
			}
			id = t.ID
		}
		if stored != id {
			p.add(func() error { return writeTopicID(p.fs, name, id) }, "Write %s: topic id %s.", name, id)
		}
	}
	return nil
}

func writeTopicID(fsys vfs.FS, name string, id kmeta.UUID) error {
	if err := storage.WritePartitionMetadata(fsys, name, id); err != nil {
		return err
	}
	return fsys.SyncDir(path.Dir(name))
}
