package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

const (
	// leaderWait is how long a node with a damaged metadata log gives the other controllers to elect a leader.
	leaderWait = 15 * time.Second
	leaderPoll = 500 * time.Millisecond
)

// adviseOnMeta gives an error about a damaged meta.properties the command that repairs it, with every argument that the node knows.
func (d *dataDirs) adviseOnMeta(err error) error {
	dirs, metadataDir, dirErr := d.cfg.directories()
	if dirErr != nil || !errors.Is(err, logdir.ErrMetaDamaged) {
		return err
	}
	dirs = withMetadataDir(dirs, metadataDir)
	command := logdir.RepairCommand(dirs...)
	for _, dir := range dirs {
		if meta, _, unreadable := logdir.Formatted(d.fs, dir); unreadable == nil && meta.ClusterID != "" && meta.NodeID >= 0 {
			return fmt.Errorf("%w, or run `%s`", err, command)
		}
	}
	nodeID, clusterID, hints := "N", "ID", ""
	if id := d.cfg.NodeID; id != nil && *id >= 0 {
		nodeID = itoa(int(*id))
	} else {
		hints += ". Replace N by the node id in this node's earlier log output"
	}
	if id := d.options.ClusterID; id != "" {
		clusterID = textfile.ShellQuote(id)
	} else {
		hints += ". Replace ID by the cluster.id in another node's meta.properties, or in this node's earlier log output"
	}
	return fmt.Errorf("%w, or run `%s --node-id=%s --cluster-id=%s`%s", err, command, nodeID, clusterID, hints)
}

// A metadataDamage ends the start of a node whose metadata log is damaged, and which can copy it from other nodes.
type metadataDamage struct {
	cause error
	dirs  *formattedDirs
}

func (d *metadataDamage) Error() string { return d.cause.Error() }

func (d *metadataDamage) Unwrap() error { return d.cause }

// adviseOnMetadata gives an error about the content of the metadata log its remedy. An error of the operating system has none.
func (d *formattedDirs) adviseOnMetadata(err error) error {
	if _, ofSystem := errors.AsType[*fs.PathError](err); err == nil || ofSystem || vfs.Exhausted(err) {
		return err
	}
	if d.cfg.replicatesMetadata() {
		return &metadataDamage{err, d}
	}
	_, corrupt := errors.AsType[*storage.CorruptError](err)
	if _, dir, dirErr := d.cfg.directories(); dirErr == nil && (corrupt || errors.Is(err, storage.ErrPartitionMetadata)) {
		return fmt.Errorf("%w. Restore the file from a backup, or run `%s`", err, logdir.RepairCommand(dir))
	}
	return err
}

// setAside empties the metadata log, if an active controller has all that was committed. The next start then copies it, and does
// not vote until it has caught up. Without an active controller, the damaged log may be the newest that is left.
func (damage *metadataDamage) setAside(ctx context.Context) (err error) {
	d := damage.dirs
	_, metadataDir, err := d.cfg.directories()
	if err != nil {
		return err
	}
	d.log.Warn("the metadata log is damaged: looking for an active controller to copy it from", "error", damage.cause)
	leader, err := d.awaitOtherLeader(ctx)
	if leader == "" {
		return errors.Join(fmt.Errorf("%w. No other node is the active controller, so this copy may be the newest, and is kept. "+
			"Start the other controllers and then this node, which copies their log. If most of them are lost, run "+
			"`quire cluster recover FILE --dry-run` on each node that is left", damage.cause), err)
	}
	held, err := logdir.LockDirs(d.fs, []string{metadataDir})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, held.Close()) }()
	kept, err := metalog.SetAsideDamaged(d.fs, path.Join(metadataDir, storage.MetadataPartition.String()))
	if err != nil {
		return fmt.Errorf("%w; setting it aside: %w", damage.cause, err)
	}
	guard.MetadataDamage.Warn(d.log, "the damaged metadata log is set aside, and copied from the active controller",
		"kept", kept, "controller", leader)
	return nil
}

// awaitOtherLeader returns the address of the active controller, or "" if the other controllers name none that answers.
func (d *formattedDirs) awaitOtherLeader(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, min(leaderWait, d.cfg.Broker.RegistrationTimeout))
	defer cancel()
	others := d.cfg.otherControllers(&metalog.Voters{})
	for {
		named, err := quorum.FindLeader(ctx, d.controllerDialer, others, d.clusterID)
		if named != "" { // the others may still name this node, which does not listen
			if own, refusal := quorum.FindLeader(ctx, d.controllerDialer, []string{named}, d.clusterID); refusal == nil && own == named {
				return named, nil
			}
		}
		if !timing.Sleep(ctx, leaderPoll) {
			return "", err
		}
	}
}
