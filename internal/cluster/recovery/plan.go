package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A Plan says how one node becomes the only voter of its cluster. Compare begins it, and Complete finishes it.
type Plan struct {
	logdir.Meta
	// Copies are the metadata logs that were compared. The best is first.
	Copies []Copy
	// Former are the addresses of the other voters, by node id.
	Former map[int32]string
	// Strays are this node's partition directories for which the best copy assigns no replica to this node.
	Strays []string
	// Unfit says why this node cannot become the voter, and is nil if it can.
	Unfit error

	fs          vfs.FS
	metadataDir string
	endpoints   []metadata.Endpoint
}

// A Copy is the metadata log in one log directory.
type Copy struct {
	metalog.Contents
	Dir string
	Err error // why it cannot be read
}

// A Node describes the node that is to become the voter.
type Node struct {
	IsController bool
	Endpoints    []metadata.Endpoint // of its controller listeners
	// StaticVoters are the addresses of controller.quorum.voters, by node id.
	StaticVoters map[int32]string
	// Controllers are the other addresses at which a leader may answer.
	Controllers []string
	Dialer      *peer.Dialer
	Dirs        []string // log.dirs
	// IsStray reports whether an image assigns this node no replica of the partition with that topic id.
	IsStray func(*metadata.Image, storage.TopicPartition, kmeta.UUID) bool
}

// Compare compares the metadata log in a node's metadata directory with those in other log directories.
func Compare(fsys vfs.FS, metadataDir string, others []string) (*Plan, error) {
	meta, formatted, err := logdir.Formatted(fsys, metadataDir)
	if err != nil {
		return nil, err
	}
	if !formatted {
		return nil, fmt.Errorf("%s has no meta.properties: correct log.dirs, or run this on a node that still has its disk. "+
			"To use --from on a new machine, first run `quire kafka-storage format --no-initial-controllers` with the cluster's id",
			metadataDir)
	}
	p := &Plan{Meta: meta, fs: fsys, metadataDir: metadataDir}
	for _, dir := range others {
		if err := p.checkCluster(dir); err != nil {
			return nil, err
		}
	}
	for _, dir := range append([]string{metadataDir}, others...) {
		p.Copies = append(p.Copies, readCopy(fsys, dir))
	}
	slices.SortStableFunc(p.Copies, func(a, b Copy) int { return compareLogs(b.Contents, a.Contents) }) // keeps I2
	best := p.Copies[0]
	if best.Err != nil {
		return nil, fmt.Errorf("the metadata log in %s cannot be used: %w. Name the log directory of another node with --from",
			best.Dir, best.Err)
	}
	if err := best.Image.CheckFeatures(); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *Plan) checkCluster(dir string) error {
	other, formatted, err := logdir.Formatted(p.fs, dir)
	switch {
	case err != nil:
		return err
	case !formatted:
		return fmt.Errorf("%s has no meta.properties: name a directory that holds it and %s", dir, storage.MetadataPartition)
	case other.ClusterID != p.ClusterID:
		return fmt.Errorf("%s holds the data of cluster %s, but this node belongs to cluster %s", dir, other.ClusterID, p.ClusterID)
	}
	return nil
}

func readCopy(fsys vfs.FS, dir string) Copy {
	contents, err := metalog.Inspect(fsys, path.Join(dir, storage.MetadataPartition.String()), false)
	switch {
	case err != nil:
		return Copy{Dir: dir, Err: err}
	case contents.Image.MetadataVersion() <= 0:
		return Copy{Dir: dir, Err: errors.New("it is empty")}
	}
	return Copy{Contents: contents, Dir: dir}
}

// compareLogs orders logs as an election does. It is positive if a is newer.
func compareLogs(a, b metalog.Contents) int {
	return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.End, b.End))
}

// Complete finds the former voters and the node's stray partitions, and checks whether the node can become the voter.
func (p *Plan) Complete(ctx context.Context, n Node) error {
	p.endpoints = n.Endpoints
	p.Former = formerVoters(p.Copies[0], n.StaticVoters)
	addresses := slices.AppendSeq(slices.Clone(n.Controllers), maps.Values(p.Former)) // this node too may still lead
	if err := p.checkNoLeader(ctx, n.Dialer, addresses); err != nil {
		return err
	}
	for _, e := range n.Endpoints {
		if p.Former[p.NodeID] == peer.Address(e.Host, e.Port) {
			delete(p.Former, p.NodeID)
		}
	}
	if !n.IsController || len(n.Endpoints) == 0 {
		p.Unfit = errors.New("the new voter needs controller in process.roles, and a controller listener: " +
			"add both to this node's file, or recover on another node with --from")
	}
	return p.findStrays(n)
}

// formerVoters returns the addresses of all voters that the copy or the configuration names, by node id.
func formerVoters(best Copy, static map[int32]string) map[int32]string {
	former := map[int32]string{}
	maps.Copy(former, best.Image.Recovery().Voters)
	maps.Copy(former, static)
	// The log of a static quorum names its voters only by their registrations.
	for c := range best.Image.Controllers() {
		if len(best.Voters.Members) == 0 && len(c.Endpoints) > 0 && former[c.ID] == "" {
			former[c.ID] = peer.Address(c.Endpoints[0].Host, c.Endpoints[0].Port)
		}
	}
	for _, v := range best.Voters.Members {
		if len(v.Endpoints) > 0 {
			former[v.VoterID] = peer.Address(v.Endpoints[0].Host, v.Endpoints[0].Port)
		}
	}
	return former
}

// checkNoLeader fails if a controller at one of the addresses knows an active controller. keeps I3
func (p *Plan) checkNoLeader(ctx context.Context, dialer *peer.Dialer, addresses []string) error {
	ctx, cancel := context.WithTimeout(ctx, 3*dialer.Timeout())
	defer cancel()
	address, err := quorum.FindLeader(ctx, dialer, addresses, p.ClusterID)
	if address != "" {
		return fmt.Errorf("the cluster has an active controller at %s, so it needs no recovery. "+
			"To replace a voter, use `quire cluster add-voter` and `remove-voter`", address)
	}
	return err
}

func (p *Plan) findStrays(n Node) error {
	_, stored, err := logdir.Check(logdir.ManagerOptions{
		FS: p.fs, Dirs: n.Dirs, MetadataDir: p.metadataDir, NodeID: p.NodeID, RemotePartitions: true, MetadataIsCopy: true,
		Log: slog.New(slog.DiscardHandler),
	})
	for _, s := range stored {
		if n.IsStray(p.Copies[0].Image, s.TopicPartition, s.TopicID) {
			p.Strays = append(p.Strays, s.Path)
		}
	}
	return err
}

// Apply writes the new quorum's metadata log. The node must be stopped.
func (p *Plan) Apply() (err error) {
	if p.Unfit != nil {
		return p.Unfit
	}
	held, err := logdir.LockDirs(p.fs, []string{p.metadataDir})
	if err != nil {
		return fmt.Errorf("stop node %d first: %w", p.NodeID, err)
	}
	defer func() { err = errors.Join(err, held.Close()) }()
	dir, best := path.Join(p.metadataDir, storage.MetadataPartition.String()), p.Copies[0]
	if now, err := metalog.Inspect(p.fs, dir, true); err == nil && compareLogs(now, best.Contents) > 0 {
		return errors.New("the node's metadata log has grown since the plan was made: run the command again")
	}
	voter := kmeta.QuorumVoter{
		VoterID: p.NodeID, VoterDirectoryID: kmeta.UUID(p.DirectoryID),
		KRaftVersionFeature: kmeta.KRaftVersionRange{MaxSupportedVersion: 1},
	}
	for _, e := range p.endpoints {
		voter.Endpoints = append(voter.Endpoints, kmeta.VoterEndpoint{Name: e.Listener, Host: e.Host, Port: e.Port})
	}
	return metalog.Recover(p.fs, dir, best.Contents, voter, p.Former, time.Now())
}
