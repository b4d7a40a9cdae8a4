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
func (d *dataDirs) findCluster(ctx context.Context, dirs []string, nodeID int32) (*join.Newcomer, error) {
	quiet := slog.New(slog.DiscardHandler) // format warns of unreadable directories
	_, unformatted, err := d.planFormat(dirs, nodeID, quiet)
	if !errors.Is(err, errNoClusterID) || len(unformatted) < len(dirs) {
		return nil, nil
	}
	l := d.cfg.fileLayers()
	switch {
	case !l.Joins():
		return nil, nil
	case nodeID < 0 && !l.HasRole("broker"):
		return nil, errors.New("a node that is only a controller cannot choose its id: set node.id to one that no other node has")
	}
	d.options.Joining()
	return join.Find(ctx, d.joinOptions(unformatted[0], nodeID))
}

func (d *dataDirs) joinOptions(emptyDir string, nodeID int32) join.Options {
	return join.Options{
		NodeID: nodeID, Dir: emptyDir, LostDirs: splitList(d.cfg.Logs.LostDirs),
		Addresses:          d.cfg.forNode(nodeID).otherControllers(&metalog.Voters{}),
		Dialer:             d.net.dialer(d.net.atControllers, identity{id: max(nodeID, 0)}, nil),
		ControllerListener: d.cfg.fileLayers().ControllerListener(),
		IsController:       d.cfg.isController(),
		Endpoints:          d.net.endpoints(false), Registration: d.net.registration,
		Timeout: d.cfg.Broker.RegistrationTimeout, RunningWithin: d.cfg.Quorum.RequestTimeout, Log: d.log,
	}
}

// format gives the data directories a meta.properties when none has one: for the cluster that the node joins, or else for a new one.
// When some have, the others must, as in Kafka, unless no node has run yet: then a first start was interrupted, and goes on.
// nodeID < 0: not configured; the directories' own, else a free one, else 1. It returns what the directories agree on.
func (d *dataDirs) format(ctx context.Context, dirs []string, nodeID int32, joining *join.Newcomer) (logdir.Meta, error) {
	dataDirs, metadataDir, err := d.cfg.directories()
	if err != nil {
		return logdir.Meta{}, err
	}
	meta, unformatted, err := d.planFormat(dirs, nodeID, d.log)
	ids := map[string]kmeta.UUID{}
	for _, dir := range unformatted {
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
	for _, dir := range unformatted {
		own := logdir.Meta{ClusterID: meta.ClusterID, NodeID: meta.NodeID, DirectoryID: ids[dir]}
		if err := d.formatDir(dir, own); errors.Is(err, fs.ErrExist) {
			return meta, fmt.Errorf("%s: formatting: %w, but it is not a directory: "+
				"a file, or a symbolic link to nothing, is in its place", dir, err)
		} else if err != nil {
			return meta, fmt.Errorf("%s: formatting: %w", dir, err)
		}
		d.log.Info("formatted a log directory", "dir", dir, "cluster", meta.ClusterID, "node", meta.NodeID)
	}
	if joining != nil && len(unformatted) == len(dirs) {
		return meta, joining.NoteJoined(d.fs, metadataDir)
	}
	return meta, nil
}

// formatDir formats a directory with Options.Bootstrap and Options.Voters.
func (d *dataDirs) formatDir(dir string, meta logdir.Meta) error {
	_, metadataDir, err := d.cfg.directories()
	if err != nil {
		return err
	}
	if voters := d.options.Voters; len(voters) > 0 && dir == metadataDir {
		if i := slices.IndexFunc(voters, func(v kmeta.QuorumVoter) bool { return v.VoterID == meta.NodeID }); i >= 0 {
			meta.DirectoryID = voters[i].VoterDirectoryID
			if err := WriteVoters(d.fs, dir, voters); err != nil {
				return err
			}
		}
	}
	return FormatAs(d.fs, dir, meta, d.options.Bootstrap...)
}

// planFormat makes the checks of format, and returns the directories to format, also with errNoClusterID. It writes nothing.
func (d *dataDirs) planFormat(dirs []string, nodeID int32, log *slog.Logger) (logdir.Meta, []string, error) {
	var meta logdir.Meta
	var unformatted []string
	found := false
	for _, dir := range dirs {
		m, formatted, err := logdir.Formatted(d.fs, dir)
		switch {
		case err != nil:
			// A directory that cannot be read goes offline by itself, unless it is the only one: the manager decides.
			log.Warn("reading meta.properties", "dir", dir, "error", err)
		case !formatted:
			unformatted = append(unformatted, dir)
		case d.options.ClusterID != "" && m.ClusterID != "" && m.ClusterID != d.options.ClusterID:
			return meta, nil, &OtherClusterError{Dir: dir, Stored: m.ClusterID, Configured: d.options.ClusterID}
		case !found || (meta.ClusterID == "" && m.ClusterID != ""):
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
		meta.ClusterID = cmp.Or(d.options.ClusterID, kmeta.RandomUUID().String())
	}
	for _, dir := range unformatted {
		if err := checkEmpty(d.fs, dir); err != nil {
			return meta, nil, err
		}
	}
	if l := d.cfg.fileLayers(); !found && len(unformatted) > 0 && d.options.ClusterID == "" {
		if l.Clustered() {
			return meta, unformatted, &logdir.DirError{Dir: unformatted[0], Err: errNoClusterID}
		}
		if others := l.BootstrapServers(); len(others) > 0 && len(l.Voters()) == 0 {
			return meta, nil, fmt.Errorf("controller.quorum.bootstrap.servers names another node, %s, "+
				"but this node has the controller role and no controller listener, so it would start a second cluster: "+
				"add CONTROLLER://HOST:PORT to listeners, or set process.roles=broker; "+
				"for a single node, remove that setting", others[0])
		}
	}
	if found && len(unformatted) > 0 && hasRun(d.fs, dirs) {
		// It may be a disk that is not mounted: formatting it would hide what it holds.
		flags := "--ignore-formatted"
		if d.cfg.isController() && len(d.cfg.fileLayers().Voters()) == 0 { // the tool demands a choice for a dynamic quorum
			flags += " --no-initial-controllers"
		}
		err := fmt.Errorf("no `meta.properties` found in %s, though other log directories have one: mount the right volume, or, "+
			"if it is new, run `quire kafka-storage format %s --cluster-id %s --config FILE`",
			unformatted[0], flags, meta.ClusterID)
		return meta, nil, &logdir.DirError{Dir: unformatted[0], Err: err}
	}
	return meta, unformatted, nil
}

// checkMissingDirs refuses what format would refuse, before locking creates a directory that does not exist.
func (d *dataDirs) checkMissingDirs(dirs []string, nodeID int32) error {
	missing := func(dir string) bool {
		_, err := d.fs.Stat(dir)
		return errors.Is(err, fs.ErrNotExist)
	}
	if !slices.ContainsFunc(dirs, missing) {
		return nil
	}
	// If none is missing afterwards, another process is formatting them, and the locks decide.
	if _, _, err := d.planFormat(dirs, nodeID, d.log); slices.ContainsFunc(dirs, missing) {
		return err
	}
	return nil
}

// hasRun reports whether a node has run on the directories: the metadata log has a segment.
func hasRun(fsys vfs.FS, dirs []string) bool {
	for _, dir := range dirs {
		entries, err := fsys.ReadDir(path.Join(dir, storage.MetadataPartition.String()))
		if err == nil && slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.HasSuffix(e.Name(), ".log") }) {
			return true
		}
	}
	return false
}

// checkEmpty refuses to format a directory if something in it looks like a partition.
func checkEmpty(fsys vfs.FS, dir string) error {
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
func readBootstrap(fsys vfs.FS, dir string) ([]kmeta.Record, error) {
	firstSnapshot := path.Join(dir, storage.MetadataPartition.String(), metalog.SnapshotID{}.Name())
	for _, name := range []string{firstSnapshot, path.Join(dir, "bootstrap.checkpoint")} {
		data, err := vfs.ReadFile(fsys, name)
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
