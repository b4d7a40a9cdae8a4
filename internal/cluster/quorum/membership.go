package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
)

// A Refusal is the error for a change of the voters that is not allowed, with Kafka's error code.
type Refusal struct {
	Code    int16
	Message string
}

func (r *Refusal) Error() string { return r.Message }

func refuse(e *kerr.Error, format string, args ...any) error {
	return &Refusal{e.Code, fmt.Sprintf(format, args...)}
}

var supportedKRaftVersions = kmeta.KRaftVersionRange{MaxSupportedVersion: 1}

func votersBatch(members []kmeta.QuorumVoter, before ...kmeta.ControlRecord) ([]record.Batch, error) {
	b, err := controlBatch(append(before, &kmeta.KRaftVoters{Voters: members})...)
	return []record.Batch{b}, err
}

// writeVoters calls decide with the voters once they are committed, and writes its batches. So only one change of the voters is in
// progress at a time. keeps I4
func (q *Quorum) writeVoters(ctx context.Context, decide func(*VoterSet) ([]record.Batch, error)) error {
	return q.Write(ctx, q.status.Load().Epoch, func(metalog.State) ([]record.Batch, error) {
		v := q.status.Load().Voters
		if v.KRaftVersion == 0 { // the upgrade to kraft.version 1 was truncated after checkChange saw it
			return nil, refuse(kerr.UnsupportedVersion, "Cluster doesn't support changing voters because the kraft.version feature is 0")
		}
		return decide(v)
	})
}

// checkChange makes the checks that all changes of the voters share. verb and request are words for Kafka's error messages.
func (q *Quorum) checkChange(clusterID *string, key replicaKey, verb, request string) error {
	switch s := q.status.Load(); {
	case q.isOtherCluster(clusterID):
		return refuse(kerr.InconsistentClusterID, "The given id %q doesn't match the cluster id %q", *clusterID, q.o.ClusterID)
	case !s.Active:
		return ErrNotLeader
	case key.id < 0 || key.directory == kmeta.UUID{}:
		return refuse(kerr.InvalidRequest, "%s voter request didn't include a valid voter", request)
	case s.Voters.KRaftVersion == 0:
		return refuse(kerr.UnsupportedVersion, "Cluster doesn't support %s voter because the kraft.version feature is 0", verb)
	}
	return nil
}

func (q *Quorum) checkListener(v kmeta.QuorumVoter) error {
	if !slices.ContainsFunc(v.Endpoints, func(e kmeta.VoterEndpoint) bool { return strings.EqualFold(e.Name, q.o.Listener) }) {
		return refuse(kerr.InvalidRequest, "Voter %d has no endpoint for the controller listener %s: add one to its listeners",
			v.VoterID, q.o.Listener)
	}
	return nil
}

// AddVoter adds a controller to the voters. The controller must be an observer that has caught up.
func (q *Quorum) AddVoter(ctx context.Context, req *kmsg.AddRaftVoterRequest) error {
	key := replicaKey{req.VoterID, req.VoterDirectoryID}
	voter := kmeta.QuorumVoter{VoterID: key.id, VoterDirectoryID: key.directory, KRaftVersionFeature: supportedKRaftVersions}
	for _, l := range req.Listeners {
		voter.Endpoints = append(voter.Endpoints, kmeta.VoterEndpoint{Name: l.Name, Host: l.Host, Port: l.Port})
	}
	checkNotVoter := func(v *VoterSet) error {
		if _, ok := v.find(key.id); ok {
			return refuse(kerr.DuplicateVoter, "The voter id for %s is already part of the set of voters %s.", key, v)
		}
		return nil
	}
	if err := q.checkChange(req.ClusterID, key, "adding", "Add"); err != nil {
		return err
	}
	if err := checkNotVoter(q.status.Load().Voters); err != nil {
		return err
	}
	if err := q.checkReady(ctx, voter); err != nil {
		return err
	}
	return q.writeVoters(ctx, func(v *VoterSet) ([]record.Batch, error) {
		if err := checkNotVoter(v); err != nil {
			return nil, err
		}
		return votersBatch(append(slices.Clone(v.Members), voter))
	})
}

// checkReady refuses a new voter that is unreachable or behind, because the quorum may need its acknowledgement to commit its addition.
func (q *Quorum) checkReady(ctx context.Context, voter kmeta.QuorumVoter) error {
	if err := q.checkListener(voter); err != nil {
		return err
	}
	key := replicaKey{voter.VoterID, voter.VoterDirectoryID}
	ctx, cancel := context.WithTimeout(ctx, q.liveWithin())
	defer cancel()
	address := endpointAddress(voter.Endpoints, q.o.Listener)
	if err := q.probe(ctx, address, key); err != nil {
		if !routable(address) {
			err = errors.New("that is a wildcard address: name the controller's host in its advertised.listeners")
		}
		return refuse(kerr.RequestTimedOut, "Aborted add voter operation for %s since it cannot be used at %s: %v", key, address, err)
	}
	for time.Since(q.observers.all()[key].caughtUpAt) > q.liveWithin() {
		if !timing.Sleep(ctx, pollInterval) {
			return refuse(kerr.RequestTimedOut, "Aborted add voter operation for %s since it is lagging behind", key)
		}
	}
	return nil
}

// probe checks that the node at address is the given one, and that it can send raft messages to this node.
func (q *Quorum) probe(ctx context.Context, address string, key replicaKey) error {
	stream, err := q.openStream(ctx, address)
	for oserror.Refused(err) && timing.Sleep(ctx, pollInterval) { // it may just be starting
		stream, err = q.openStream(ctx, address)
	}
	if err != nil {
		return err
	}
	defer stream.Close()
	q.mu.Lock()
	greeting := message{
		kind: kindGreeting, clusterID: q.o.ClusterID, from: q.self(), to: key, address: q.ownAddress(), position: q.position(),
	}
	q.mu.Unlock()
	body, err := greeting.encode()
	for began := time.Now(); err == nil && ctx.Err() == nil; {
		err = stream.Send(ctx, &private.Message{APIKey: private.RaftKey, Body: body})
		timing.Sleep(ctx, pollInterval/5)
		if q.answeredGreeting(key, began) {
			return nil
		}
	}
	return errors.New("no controller with this node id and directory id answers there")
}

// answeredGreeting does not count a voter's other messages, which arrive whatever address was greeted.
func (q *Quorum) answeredGreeting(key replicaKey, since time.Time) bool {
	if key.id == q.o.NodeID {
		return key == q.self()
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	p := q.peer(key.id)
	return p.directory == key.directory && !p.greetedAt.Before(since)
}

func (q *Quorum) lastHeard(id int32) (replicaKey, time.Time) {
	if id == q.o.NodeID {
		return q.self(), time.Now()
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	p := q.peer(id)
	return replicaKey{id, p.directory}, p.heardAt
}

// RemoveVoter turns a voter into an observer. A leader that is asked to remove itself hands over leadership and returns ErrNotLeader.
func (q *Quorum) RemoveVoter(ctx context.Context, req *kmsg.RemoveRaftVoterRequest) error {
	key := replicaKey{req.VoterID, req.VoterDirectoryID}
	if err := q.checkChange(req.ClusterID, key, "removing", "Remove"); err != nil {
		return err
	}
	return q.writeVoters(ctx, func(v *VoterSet) ([]record.Batch, error) {
		rest := slices.DeleteFunc(slices.Clone(v.Members), func(m kmeta.QuorumVoter) bool { return m.VoterID == key.id })
		live := 0
		for _, m := range rest {
			if heard, at := q.lastHeard(m.VoterID); v.has(heard) && time.Since(at) < q.o.Timers.fetch() {
				live++
			}
		}
		switch {
		case !v.has(key):
			return nil, refuse(kerr.VoterNotFound, "Cannot remove voter %s from the set of voters %s", key, v)
		case len(rest) == 0:
			return nil, refuse(kerr.InvalidRequest, "The only voter of a quorum cannot be removed.")
		case live <= len(rest)/2:
			return nil, refuse(kerr.InvalidRequest, "Without voter %d, only %d of %d voters would be running. "+
				"Start or remove the stopped voters first.", key.id, live, len(rest))
		case key == q.self():
			q.Resign(ctx)
			return nil, ErrNotLeader
		}
		return votersBatch(rest)
	})
}

// UpdateVoter records the new endpoints of a voter.
func (q *Quorum) UpdateVoter(ctx context.Context, req *kmsg.UpdateRaftVoterRequest) error {
	key := replicaKey{req.VoterID, req.VoterDirectoryID}
	voter := kmeta.QuorumVoter{VoterID: key.id, VoterDirectoryID: key.directory, KRaftVersionFeature: supportedKRaftVersions}
	for _, l := range req.Listeners {
		voter.Endpoints = append(voter.Endpoints, kmeta.VoterEndpoint{Name: l.Name, Host: l.Host, Port: l.Port})
	}
	if err := q.checkChange(req.ClusterID, key, "updating", "Update"); err != nil {
		return err
	}
	if err := q.checkListener(voter); err != nil {
		return err
	}
	reach, cancel := context.WithTimeout(ctx, q.liveWithin())
	defer cancel()
	if err := q.probe(reach, endpointAddress(voter.Endpoints, q.o.Listener), key); err != nil {
		return refuse(kerr.RequestTimedOut, "Cannot reach voter %s at its new address: %v", key, err)
	}
	return q.replaceVoter(ctx, voter)
}

func (q *Quorum) replaceVoter(ctx context.Context, voter kmeta.QuorumVoter) error {
	key := replicaKey{voter.VoterID, voter.VoterDirectoryID}
	return q.writeVoters(ctx, func(v *VoterSet) ([]record.Batch, error) {
		if !v.has(key) {
			return nil, refuse(kerr.VoterNotFound, "Voter %s is not in the set of voters %s", key, v)
		}
		members := slices.Clone(v.Members)
		members[slices.IndexFunc(members, func(m kmeta.QuorumVoter) bool { return m.VoterID == key.id })] = voter
		return votersBatch(members)
	})
}

// UpgradeBatch returns the control batch that moves a static quorum to kraft.version 1. Call it only from the decide function of Write.
func (q *Quorum) UpgradeBatch() ([]record.Batch, error) {
	members := slices.Clone(q.status.Load().Voters.Members)
	for i := range members {
		m := &members[i]
		key, at := q.lastHeard(m.VoterID)
		if time.Since(at) > q.liveWithin() {
			return nil, fmt.Errorf("voter %d is not running, so its directory id is unknown", m.VoterID)
		}
		if err := q.checkListener(*m); err != nil {
			return nil, err
		}
		m.VoterDirectoryID, m.KRaftVersionFeature = key.directory, supportedKRaftVersions
	}
	return votersBatch(members, &kmeta.KRaftVersion{KRaftVersion: 1})
}
