package join

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/wire/peer"
)

// Options describe the node that joins.
type Options struct {
	NodeID int32  // negative: the node chooses one
	Dir    string // an empty log directory, for messages
	// LostDirs are the ids of the directories that the operator has given up.
	LostDirs []string

	// Addresses are the controllers' addresses. Dialer connects to them on the listener with the name ControllerListener.
	Addresses          []string
	Dialer             *peer.Dialer
	ControllerListener string
	IsController       bool

	// Endpoints are the node's broker listeners. Registration returns the node's BrokerRegistration request.
	Endpoints    []metadata.Endpoint
	Registration func(id int32, clusterID string, dirs [][16]byte) kmsg.BrokerRegistrationRequest

	// Timeout bounds Find and Identity, each separately. A controller that has fetched within RunningWithin counts as running.
	Timeout, RunningWithin time.Duration
	Log                    *slog.Logger
}

// A Newcomer is a node with empty directories that has found its cluster.
type Newcomer struct {
	o       Options
	cluster *quorum.Cluster
	id      int32
}

// Find waits for the cluster, and checks that the node can join it. keeps I1
func Find(ctx context.Context, o Options) (*Newcomer, error) {
	j := &Newcomer{o: o, id: o.NodeID}
	return j, j.retry(ctx, func(ctx context.Context) error {
		if err := j.discover(ctx); err != nil {
			return err
		}
		err := errors.Join(j.cluster.Image.CheckFeatures(), metadata.CheckFeature(metadata.KRaftVersion, j.cluster.Voters.KRaftVersion))
		if err != nil {
			return fmt.Errorf("cluster %s: %w", j.cluster.ID, err)
		}
		if j.choosesID() {
			return j.chooseID()
		}
		return j.checkID()
	})
}

// ClusterID waits for the cluster, and returns its id.
func ClusterID(ctx context.Context, o Options) (string, error) {
	j := &Newcomer{o: o}
	if err := j.retry(ctx, j.discover); err != nil {
		return "", err
	}
	return j.cluster.ID, nil
}

func (j *Newcomer) choosesID() bool { return j.o.NodeID < 0 }

// A retriableError is a failure that may end by itself, so retry repeats the step.
type retriableError struct{ error }

// retry repeats a step while it fails with a retriableError, for at most initial.broker.registration.timeout.ms.
func (j *Newcomer) retry(ctx context.Context, step func(context.Context) error) error {
	timeout := j.o.Timeout
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	backoff := timing.Backoff{Max: time.Second}
	var cause error
	for warnAt := time.Now(); ; {
		err := step(limited)
		if _, retriable := err.(retriableError); !retriable {
			return err
		}
		if limited.Err() == nil || cause == nil {
			cause = errors.New(strings.ReplaceAll(err.Error(), "\n", "; "))
		}
		if !time.Now().Before(warnAt) && limited.Err() == nil {
			j.o.Log.Warn("the log directories are empty; waiting to join the cluster",
				"controllers", strings.Join(j.o.Addresses, ","), "error", cause)
			warnAt = time.Now().Add(10 * time.Second)
		}
		if !backoff.Wait(limited, nil) {
			return cmp.Or(ctx.Err(), j.refuse("this node could not join a cluster at %s within "+
				"initial.broker.registration.timeout.ms (%v): %v. Start the controllers, or correct their addresses. "+
				"The first voters of a new cluster need `quire kafka-storage format`, or `quire init`",
				strings.Join(j.o.Addresses, ","), timeout, cause))
		}
	}
}

func (j *Newcomer) refuse(format string, args ...any) error {
	return &logdir.DirError{Dir: j.o.Dir, Err: fmt.Errorf("it is not formatted, and "+format, args...)}
}

func (j *Newcomer) discover(ctx context.Context) error {
	c, err := quorum.Discover(ctx, j.o.Dialer, j.o.Addresses, j.o.IsController)
	_, wrong := errors.AsType[quorum.WrongTargetError](err)
	switch {
	case wrong:
		return fmt.Errorf("cannot join: %w", err)
	case badCredentials(err):
		return fmt.Errorf("cannot join: check this node's certificate, trust store and login for the listener %s: %w",
			j.o.ControllerListener, err)
	case err != nil:
		return retriableError{err}
	case j.cluster != nil && c.ID != j.cluster.ID:
		return fmt.Errorf("cannot join: the controllers' cluster id changed from %s to %s", j.cluster.ID, c.ID)
	}
	j.cluster = c
	return nil
}

// badCredentials reports whether either side of a connection rejected the other side's certificate or login.
func badCredentials(err error) bool {
	if each, ok := err.(interface{ Unwrap() []error }); ok { // Discover joins one error per address
		return slices.ContainsFunc(each.Unwrap(), badCredentials)
	}
	_, untrusted := errors.AsType[x509.UnknownAuthorityError](err)
	_, misnamed := errors.AsType[x509.HostnameError](err)
	_, invalid := errors.AsType[x509.CertificateInvalidError](err)
	alert, _ := errors.AsType[*net.OpError](err)
	certificateRefused := alert != nil && alert.Op == "remote error" // how crypto/tls reports an alert of the peer
	loginRefused := errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, kerr.UnsupportedSaslMechanism)
	return untrusted || misnamed || invalid || certificateRefused || loginRefused
}

// An idUsage is what the cluster knows of a node id.
type idUsage struct {
	running  bool
	replicas int
	votes    bool
	dirs     []string // the ids of the directories that hold its replicas and its vote
}

func (j *Newcomer) usageOf(id int32) (t idUsage) {
	img, q := j.cluster.Image, &j.cluster.Quorum
	for topic := range img.Topics() {
		for _, p := range topic.Partitions {
			if slices.Contains(p.Replicas, id) {
				t.replicas++
			}
		}
	}
	b := img.Broker(id)
	if b != nil {
		t.running = !b.Fenced
		for _, dir := range b.Directories {
			t.dirs = append(t.dirs, dir.String())
		}
	}
	var now int64 // the latest fetch stands in for the leader's current time
	for _, v := range q.CurrentVoters {
		now = max(now, v.LastFetchTimestamp)
		if v.ReplicaID != id {
			continue
		}
		t.votes = true
		if dir := kmeta.UUID(v.ReplicaDirectoryID); dir != (kmeta.UUID{}) && !slices.Contains(t.dirs, dir.String()) {
			t.dirs = append(t.dirs, dir.String())
		}
	}
	for _, r := range slices.Concat(q.CurrentVoters, q.Observers) {
		if b == nil && r.ReplicaID == id && now-r.LastFetchTimestamp < j.o.RunningWithin.Milliseconds() {
			t.running = true
		}
	}
	return t
}

// describe describes the replicas and the vote that belong to the node id. It returns "" if there are none.
func (t idUsage) describe() string {
	var parts []string
	if t.replicas > 0 {
		parts = append(parts, fmt.Sprintf("replicas of %d partitions", t.replicas))
	}
	if t.votes {
		parts = append(parts, "a vote in the quorum")
	}
	return strings.Join(parts, " and ")
}

// checkID refuses a node.id that another process has, or whose data may be on a disk that is not mounted. keeps I2
func (j *Newcomer) checkID() error {
	t, lost := j.usageOf(j.id), j.o.LostDirs
	givenUp := len(t.dirs) > 0 && !slices.ContainsFunc(t.dirs, func(dir string) bool { return !slices.Contains(lost, dir) })
	format := fmt.Sprintf("run `quire kafka-storage format --cluster-id %s --config FILE`", j.cluster.ID)
	advice := fmt.Sprintf("node %d of cluster %s has %s. If this is a new node, give it another node.id. "+
		"If it is node %[1]d, mount the right volume or correct log.dirs. If its disks are lost, ", j.id, j.cluster.ID, t.describe())
	switch {
	case t.running && givenUp: // the old process counts as running until the controller fences it
		return retriableError{fmt.Errorf("node %d is still running", j.id)}
	case t.running:
		return j.refuse("node.id=%d belongs to a running node of cluster %s: give this node another node.id. "+
			"If that node has just stopped, try again", j.id, j.cluster.ID)
	case t.votes && j.cluster.Voters.KRaftVersion == 0:
		return j.refuse("%sset controller.quorum.voters as on the other voters, and %s", advice, format)
	case t.describe() == "" || givenUp:
		return nil
	case len(t.dirs) == 0:
		return j.refuse("%s%s", advice, format)
	}
	return j.refuse("%sstart it with --override log.dirs.lost=%s to copy its data from the other nodes",
		advice, strings.Join(t.dirs, ","))
}

// chooseID takes the id after the highest one that the cluster knows. If a broker was registered at this node's address, it takes that
// broker's id instead.
func (j *Newcomer) chooseID() error {
	img, own := j.cluster.Image, j.o.Endpoints
	highest := int32(0)
	for b := range img.Brokers() {
		highest = max(highest, b.ID)
		if !slices.ContainsFunc(b.Endpoints, func(e metadata.Endpoint) bool { return slices.Contains(own, e) }) {
			continue
		}
		t := j.usageOf(b.ID)
		j.id = b.ID
		if t.running {
			return retriableError{fmt.Errorf("broker %d runs at this node's address: stop it, or change advertised.listeners", b.ID)}
		}
		if err := j.checkID(); err != nil {
			return fmt.Errorf("this node has the address of broker %d: %w", b.ID, err)
		}
		return nil
	}
	for _, b := range img.FormerBrokers() {
		highest = max(highest, b.ID)
	}
	for c := range img.Controllers() {
		highest = max(highest, c.ID)
	}
	for _, r := range slices.Concat(j.cluster.Quorum.CurrentVoters, j.cluster.Quorum.Observers) {
		highest = max(highest, r.ReplicaID)
	}
	for t := range img.Topics() { // an unregistered broker may still be a replica
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				highest = max(highest, id)
			}
		}
	}
	if highest == math.MaxInt32 {
		return fmt.Errorf("cluster %s has a node with the highest possible id, so this node cannot take the next one: set node.id",
			j.cluster.ID)
	}
	j.id = highest + 1
	return nil
}

// Identity returns what to format the directories with. dirs are the ids that the data directories will get. A chosen node id is
// registered first, since the controller gives it to only one of several nodes that join at once. keeps I3
func (j *Newcomer) Identity(ctx context.Context, dirs [][16]byte) (logdir.Meta, error) {
	if j.choosesID() {
		if err := j.retry(ctx, func(ctx context.Context) error { return j.claim(ctx, dirs) }); err != nil {
			return logdir.Meta{}, err
		}
	}
	j.o.Log.Info("joining the cluster", "cluster", j.cluster.ID, "node", j.id)
	return logdir.Meta{ClusterID: j.cluster.ID, NodeID: j.id}, nil
}

// claim chooses a node id, and reserves it by registering as a broker.
func (j *Newcomer) claim(ctx context.Context, dirs [][16]byte) error {
	// The id is chosen again, because another node's registration reserves an id only while that node's session lasts.
	if err := j.discover(ctx); err != nil {
		return err
	}
	if err := j.chooseID(); err != nil {
		return err
	}
	conn, err := j.o.Dialer.Connect(ctx, j.cluster.LeaderAddress)
	if err != nil {
		return retriableError{err}
	}
	defer conn.Close()
	req := j.o.Registration(j.id, j.cluster.ID, dirs)
	var resp *kmsg.BrokerRegistrationResponse
	if resp, err = req.RequestWith(ctx, conn); err != nil {
		return retriableError{err}
	}
	if err = kerr.ErrorForCode(resp.ErrorCode); err == nil {
		return nil
	}
	err = fmt.Errorf("registering as broker %d: %w", j.id, err)
	if kerr.IsRetriable(err) || errors.Is(err, kerr.DuplicateBrokerRegistration) {
		return retriableError{err}
	}
	return err
}

// NoteJoined records in the formatted metadata directory that the node has joined an existing cluster, so that it never starts one of
// its own.
func (j *Newcomer) NoteJoined(fsys vfs.FS, metadataDir string) error {
	return quorum.NoteJoined(fsys, path.Join(metadataDir, storage.MetadataPartition.String()), j.cluster)
}
