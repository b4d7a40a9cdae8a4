package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A Recovery is the plan to make one node the only voter of its cluster.
type Recovery struct {
	logdir.Meta
	// Copies are the metadata logs that were compared. The best is first.
	Copies []MetadataCopy
	// Former are the addresses of the other voters, by node id.
	Former map[int32]string
	// Strays are this node's partition directories that the best copy does not give it.
	Strays []string
	// Unfit says why this node cannot become the voter, and is nil if it can.
	Unfit error

	n *Node
}

// A MetadataCopy is the metadata log in one log directory.
type MetadataCopy struct {
	metalog.Contents
	Dir string
	Err error // why it cannot be read
}

// PlanRecovery compares a node's metadata log with those in other log directories. It writes nothing, so the node may still run.
// o.FS must be set.
func PlanRecovery(ctx context.Context, o Options, others []string) (*Recovery, error) {
	n := &Node{options: o, log: slog.New(slog.DiscardHandler)}
	n.configure(o.Properties)
	_, metadataDir, err := n.directories()
	if err != nil {
		return nil, err
	}
	r := &Recovery{n: n}
	meta, formatted, err := logdir.Formatted(n.options.FS, metadataDir)
	if err != nil {
		return nil, err
	}
	if r.Meta = meta; !formatted {
		return nil, fmt.Errorf("%s has no meta.properties: correct log.dirs, or run this on a node that still has its disk. To use --from on a new machine, first run `quire kafka-storage format --no-initial-controllers` with the cluster's id", metadataDir)
	}
	n.id, n.clusterID = meta.NodeID, meta.ClusterID
	for _, dir := range others {
		switch other, formatted, err := logdir.Formatted(n.options.FS, dir); {
		case err != nil:
			return nil, err
		case !formatted:
			return nil, fmt.Errorf("%s has no meta.properties: name a directory that holds it and %s", dir, storage.MetadataPartition)
		case other.ClusterID != meta.ClusterID:
			return nil, &OtherClusterError{Dir: dir, Stored: other.ClusterID, Configured: meta.ClusterID}
		}
	}
	if err := r.compare(append([]string{metadataDir}, others...)); err != nil {
		return nil, err
	}
	if n.listeners, err = parseListeners(n.static); err != nil {
		return nil, err
	}
	if err := n.readLogins(); err != nil {
		return nil, err
	}
	n.prepareDialers()
	if err := r.findVoters(ctx); err != nil {
		return nil, err
	}
	if !n.isController() || len(n.endpoints(true)) == 0 {
		r.Unfit = errors.New("the new voter needs controller in process.roles, and a controller listener: add both to this node's file, or recover on another node with --from")
	}
	return r, r.findStrays()
}

func (r *Recovery) compare(dirs []string) error {
	for _, dir := range dirs {
		c := MetadataCopy{Dir: dir}
		if c.Contents, c.Err = metalog.Inspect(r.n.options.FS, path.Join(dir, storage.MetadataPartition.String()), false); c.Err == nil && c.Image.MetadataVersion() <= 0 {
			c.Err = errors.New("it is empty")
		}
		if c.Err != nil {
			c.Contents = metalog.Contents{}
		}
		r.Copies = append(r.Copies, c)
	}
	slices.SortStableFunc(r.Copies, func(a, b MetadataCopy) int { // as in an election
		if a.Epoch != b.Epoch {
			return int(b.Epoch - a.Epoch)
		}
		return int(b.End - a.End)
	})
	if best := r.Copies[0]; best.Err != nil {
		return fmt.Errorf("the metadata log in %s cannot be used: %w. Name the log directory of another node with --from", best.Dir, best.Err)
	}
	return r.Copies[0].Image.CheckFeatures()
}

// findVoters notes the former voters, and fails if they still have a leader.
func (r *Recovery) findVoters(ctx context.Context) error {
	n, best := r.n, r.Copies[0]
	r.Former = best.Image.Recovery().Voters
	if r.Former == nil {
		r.Former = map[int32]string{}
	}
	for _, v := range n.fileLayers().Voters() {
		r.Former[v.ID] = peer.Address(v.Host, v.Port)
	}
	// The log of a static quorum names its voters only by their registrations.
	for c := range best.Image.Controllers() {
		if len(best.Voters.Members) == 0 && len(c.Endpoints) > 0 && r.Former[c.ID] == "" {
			r.Former[c.ID] = peer.Address(c.Endpoints[0].Host, c.Endpoints[0].Port)
		}
	}
	for _, v := range best.Voters.Members {
		if len(v.Endpoints) > 0 {
			r.Former[v.VoterID] = peer.Address(v.Endpoints[0].Host, v.Endpoints[0].Port)
		}
	}
	addresses := slices.AppendSeq(n.otherControllers(best.Voters), maps.Values(r.Former)) // this node too may still lead
	for _, e := range n.endpoints(true) {
		if r.Former[n.id] == peer.Address(e.Host, e.Port) {
			delete(r.Former, n.id)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 3*n.controllerDialer.Timeout())
	defer cancel()
	address, err := quorum.FindLeader(ctx, &n.controllerDialer, addresses, n.clusterID)
	if address != "" {
		return fmt.Errorf("the cluster has an active controller at %s, so it needs no recovery. To replace a voter, use `quire cluster add-voter` and `remove-voter`", address)
	}
	return err
}

func (r *Recovery) findStrays() (err error) {
	n := r.n
	o := logdir.ManagerOptions{FS: n.options.FS, Log: n.log, NodeID: n.id, RemotePartitions: true, MetadataIsCopy: true}
	if o.Dirs, o.MetadataDir, err = n.directories(); err != nil {
		return err
	}
	_, stored, err := logdir.Check(o)
	for _, p := range stored {
		if n.fileLayers().HasRole("broker") && !n.hosts(r.Copies[0].Image, p.TopicPartition, p.TopicID) {
			r.Strays = append(r.Strays, p.Path)
		}
	}
	return err
}

// Apply writes the new quorum's metadata log. The node must be stopped.
func (r *Recovery) Apply() (err error) {
	n := r.n
	_, metadataDir, err := n.directories()
	if err = errors.Join(err, r.Unfit); err != nil {
		return err
	}
	held, err := logdir.LockDirs(n.options.FS, []string{metadataDir})
	if err != nil {
		return fmt.Errorf("stop node %d first: %w", n.id, err)
	}
	defer func() { err = errors.Join(err, held.Close()) }()
	dir, best := path.Join(metadataDir, storage.MetadataPartition.String()), r.Copies[0]
	if now, err := metalog.Inspect(n.options.FS, dir, true); err == nil && (now.Epoch > best.Epoch || now.Epoch == best.Epoch && now.End > best.End) {
		return errors.New("the node's metadata log has grown since the plan was made: run the command again")
	}
	voter := kmeta.QuorumVoter{VoterID: n.id, VoterDirectoryID: kmeta.UUID(r.DirectoryID), KRaftVersionFeature: kmeta.KRaftVersionRange{MaxSupportedVersion: 1}}
	for _, e := range n.endpoints(true) {
		voter.Endpoints = append(voter.Endpoints, kmeta.VoterEndpoint{Name: e.Listener, Host: e.Host, Port: e.Port})
	}
	return metalog.Recover(n.options.FS, dir, best.Contents, voter, r.Former, time.Now())
}
