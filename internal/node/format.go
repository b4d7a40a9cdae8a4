package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/join"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// An OtherClusterError says that a log directory does not have Options.ClusterID.
type OtherClusterError struct{ Dir, Stored, Configured string }

func (e *OtherClusterError) Error() string {
	return fmt.Sprintf("%s holds the data of cluster %s, but this node belongs to cluster %s", e.Dir, e.Stored, e.Configured)
}

// errNoClusterID is what planFormat says of the empty directories of a node that is one of several.
var errNoClusterID = errors.New("it is not formatted, and a node of a cluster does not choose a cluster id by itself: " +
	"mount the right volume, or run `quire kafka-storage format --cluster-id ID --config FILE` with the id that all nodes share")

// findCluster returns nil unless the node must join a cluster to be formatted. It writes nothing.
func (n *Node) findCluster(ctx context.Context, dirs []string, nodeID int32) (*join.Newcomer, error) {
	quiet := &Node{options: n.options, static: n.static, log: slog.New(slog.DiscardHandler)} // format warns of unreadable directories
	_, bare, err := quiet.planFormat(n.options.FS, dirs, nodeID)
	if !errors.Is(err, errNoClusterID) || len(bare) < len(dirs) {
		return nil, nil
	}
	l := n.fileLayers()
	n.id = nodeID
	addresses := n.otherControllers(&metalog.Voters{})
	switch {
	case !l.Joins():
		return nil, nil
	case nodeID < 0 && !l.HasRole("broker"):
		return nil, errors.New("a node that is only a controller cannot choose its id: set node.id to one that no other node has")
	}
	n.id = max(nodeID, 0)
	n.prepareDialers()
	n.options.Joining()
	return join.Find(ctx, join.Options{
		NodeID: nodeID, Dir: bare[0], LostDirs: splitList(n.cfg.Logs.LostDirs),
		Addresses: addresses, Dialer: &n.controllerDialer, ControllerListener: l.ControllerListener(), IsController: n.isController(),
		Endpoints: n.endpoints(false), Registration: n.registration,
		Timeout: n.cfg.Broker.RegistrationTimeout, RunningWithin: n.cfg.Quorum.RequestTimeout, Log: n.log,
	})
}

// format gives the data directories a meta.properties when none has one: for the cluster that the node joins, or else for a new one.
// When some have, the others must, as in Kafka, unless no node has run yet: then a first start was interrupted, and goes on.
// nodeID < 0: not configured; the directories' own, else a free one, else 1. It returns what the directories agree on.
func (n *Node) format(ctx context.Context, fsys vfs.FS, dirs []string, nodeID int32, joining *join.Newcomer) (logdir.Meta, error) {
	dataDirs, metadataDir, err := n.directories()
	if err != nil {
		return logdir.Meta{}, err
	}
	meta, bare, err := n.planFormat(fsys, dirs, nodeID)
	ids := map[string]kmeta.UUID{}
	for _, dir := range bare {
		ids[dir] = kmeta.RandomUUID()
	}
	if joining != nil && errors.Is(err, errNoClusterID) {
		var dataIDs [][16]byte
		for _, dir := range dataDirs {
			dataIDs = append(dataIDs, ids[dir])
		}
		meta, err = joining.Identity(ctx, dataIDs)
	}
	if err != nil {
		return meta, err
	}
	for _, dir := range bare {
		own := logdir.Meta{ClusterID: meta.ClusterID, NodeID: meta.NodeID, DirectoryID: ids[dir]}
		if err := n.formatDir(fsys, dir, own); errors.Is(err, fs.ErrExist) {
			return meta, fmt.Errorf("%s: formatting: %w, but it is not a directory: a file, or a symbolic link to nothing, is in its place", dir, err)
		} else if err != nil {
			return meta, fmt.Errorf("%s: formatting: %w", dir, err)
		}
		n.log.Info("formatted a log directory", "dir", dir, "cluster", meta.ClusterID, "node", meta.NodeID)
	}
	if joining != nil && len(bare) == len(dirs) {
		return meta, joining.NoteJoined(fsys, metadataDir)
	}
	return meta, nil
}

// formatDir formats a directory with Options.Bootstrap and Options.Voters.
func (n *Node) formatDir(fsys vfs.FS, dir string, meta logdir.Meta) error {
	_, metadataDir, err := n.directories()
	if err != nil {
		return err
	}
	if voters := n.options.Voters; len(voters) > 0 && dir == metadataDir {
		if i := slices.IndexFunc(voters, func(v kmeta.QuorumVoter) bool { return v.VoterID == meta.NodeID }); i >= 0 {
			meta.DirectoryID = voters[i].VoterDirectoryID
			if err := WriteVoters(fsys, dir, voters); err != nil {
				return err
			}
		}
	}
	return FormatAs(fsys, dir, meta, n.options.Bootstrap...)
}

// planFormat makes the checks of format, and returns the directories to format, also with errNoClusterID. It writes nothing.
func (n *Node) planFormat(fsys vfs.FS, dirs []string, nodeID int32) (logdir.Meta, []string, error) {
	var meta logdir.Meta
	var bare []string
	found := false
	for _, dir := range dirs {
		m, formatted, err := logdir.Formatted(fsys, dir)
		switch {
		case err != nil:
			// A directory that cannot be read goes offline by itself, unless it is the only one: the manager decides.
			n.log.Warn("reading meta.properties", "dir", dir, "error", err)
		case !formatted:
			bare = append(bare, dir)
		case n.options.ClusterID != "" && m.ClusterID != "" && m.ClusterID != n.options.ClusterID:
			return meta, nil, &OtherClusterError{Dir: dir, Stored: m.ClusterID, Configured: n.options.ClusterID}
		case !found || meta.ClusterID == "" && m.ClusterID != "":
			meta, found = m, true
		}
	}
	switch {
	case found && nodeID < 0:
		nodeID = meta.NodeID
	case nodeID < 0:
		nodeID = 1
	}
	meta.NodeID = nodeID
	if !found {
		meta.ClusterID = cmp.Or(n.options.ClusterID, kmeta.RandomUUID().String())
	}
	for _, dir := range bare {
		if err := empty(fsys, dir); err != nil {
			return meta, nil, err
		}
	}
	if l := n.fileLayers(); !found && len(bare) > 0 && n.options.ClusterID == "" {
		if l.Clustered() {
			return meta, bare, &logdir.DirError{Dir: bare[0], Err: errNoClusterID}
		}
		if others := l.BootstrapServers(); len(others) > 0 && len(l.Voters()) == 0 {
			return meta, nil, fmt.Errorf("controller.quorum.bootstrap.servers names another node, %s, but this node has the controller role and no controller listener, "+
				"so it would start a second cluster: add CONTROLLER://HOST:PORT to listeners, or set process.roles=broker; for a single node, remove that setting", others[0])
		}
	}
	if found && len(bare) > 0 && begun(fsys, dirs) {
		// It may be a disk that is not mounted: formatted, it would hide what it holds.
		return meta, nil, &logdir.DirError{Dir: bare[0], Err: fmt.Errorf("no `meta.properties` found in %s, though other log directories have one: mount the right volume, or, if it is new, run `quire kafka-storage format --ignore-formatted --cluster-id %s --config FILE`", bare[0], meta.ClusterID)}
	}
	return meta, bare, nil
}

// checkMissingDirs refuses what format would refuse, before locking creates a directory that does not exist.
func (n *Node) checkMissingDirs(fsys vfs.FS, dirs []string, nodeID int32) error {
	missing := func(dir string) bool {
		_, err := fsys.Stat(dir)
		return errors.Is(err, fs.ErrNotExist)
	}
	if !slices.ContainsFunc(dirs, missing) {
		return nil
	}
	// If none is missing afterwards, another process is formatting them, and the locks decide.
	if _, _, err := n.planFormat(fsys, dirs, nodeID); slices.ContainsFunc(dirs, missing) {
		return err
	}
	return nil
}

// begun tells whether a node has run on the directories: the metadata log has a segment.
func begun(fsys vfs.FS, dirs []string) bool {
	for _, dir := range dirs {
		entries, err := fsys.ReadDir(path.Join(dir, storage.MetadataPartition.String()))
		if err == nil && slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.HasSuffix(e.Name(), ".log") }) {
			return true
		}
	}
	return false
}

// empty tells why a directory must not be formatted: something in it looks like a partition.
func empty(fsys vfs.FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.IsDir() && strings.Contains(e.Name(), "-") {
			return fmt.Errorf("%s: no meta.properties, but the directory holds %s: move the contents away if they are not this node's; %w",
				dir, path.Join(dir, e.Name()), logdir.ErrMetaDamaged)
		}
	}
	return nil
}

// readBootstrap reads the records that a new metadata log begins with. Kafka 4.4 puts them in the log's first snapshot
// (KIP-1170), and earlier releases in bootstrap.checkpoint. Without either it returns nil, for a new cluster's.
func (n *Node) readBootstrap(dir string) ([]kmeta.Record, error) {
	for _, name := range []string{path.Join(dir, storage.MetadataPartition.String(), metalog.SnapshotID{}.Name()), path.Join(dir, "bootstrap.checkpoint")} {
		data, err := vfs.ReadFile(n.options.FS, name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		s, err := metadata.ReadSnapshot(data)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		for _, r := range s.Records {
			if f, ok := r.(*kmeta.FeatureLevelRecord); ok {
				err = errors.Join(err, metadata.CheckFeature(f.Name, f.FeatureLevel))
			}
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w; the cluster has never started, so format its directories again with --release-version 4.4", name, err)
		} else if len(s.Records) > 0 {
			return s.Records, nil
		}
	}
	return nil, nil
}

// Format formats a directory as kafka-storage format does by default, with more bootstrap records.
func Format(fsys vfs.FS, dir, clusterID string, nodeID int32, more ...kmeta.Record) error {
	return FormatAs(fsys, dir, logdir.Meta{ClusterID: clusterID, NodeID: nodeID, DirectoryID: kmeta.RandomUUID()}, more...)
}

// FormatAs is Format with a given directory id.
func FormatAs(fsys vfs.FS, dir string, meta logdir.Meta, more ...kmeta.Record) error {
	bootstrap := metadata.Snapshot{Records: append(metadata.BootstrapRecords(), more...)}
	data, err := bootstrap.AppendTo(nil, time.Now().UnixMilli())
	if err != nil {
		return err
	}
	return logdir.Format(fsys, dir, meta, data)
}

// WriteVoters writes the snapshot from which a new dynamic quorum learns its voters. Call it before dir is formatted.
func WriteVoters(fsys vfs.FS, dir string, voters []kmeta.QuorumVoter) error {
	now := time.Now().UnixMilli()
	snapshot := metadata.Snapshot{LastContainedTimestamp: now, KRaftVersion: &kmeta.KRaftVersion{KRaftVersion: 1}, Voters: &kmeta.KRaftVoters{Voters: voters}}
	data, err := snapshot.AppendTo(nil, now)
	if err != nil {
		return err
	}
	partition := path.Join(dir, storage.MetadataPartition.String())
	if err := fsys.MkdirAll(partition, 0o755); err != nil {
		return err
	}
	if err := vfs.WriteFile(fsys, path.Join(partition, metalog.SnapshotID{}.Name()), data); err != nil {
		return err
	}
	// logdir.Format syncs only the directories that it creates.
	for d := dir; ; d = path.Dir(d) {
		if err := fsys.SyncDir(d); err != nil || d == path.Dir(d) {
			return err
		}
	}
}
