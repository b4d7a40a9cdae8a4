package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/metadata"
)

const (
	// quorumSilence is how long the leader may not have heard from a node that counts as up.
	quorumSilence = 3 * time.Second
	// quorumGreeting is how long a voter that a new leader has never heard from is waited for.
	quorumGreeting = time.Second
	quorumPoll     = 100 * time.Millisecond
)

// A quorumState is the controller quorum as its leader sees it.
type quorumState struct {
	leader            int32
	dynamic           bool // kraft.version is 1, so voters can be added and removed
	voters, observers []quorumMember

	epoch          int32
	committed, end int64
}

// A quorumMember is one copy of the metadata log.
type quorumMember struct {
	id        int32
	directory [16]byte
	up        bool
	caughtUp  bool
	lag       int64 // in records
}

// readQuorum describes the quorum. A voter is up only if it answers the leader during the call, which takes up to quorumSilence
// if one has just stopped.
func readQuorum(ctx context.Context, a *client.Admin) (q quorumState, err error) {
	var since int64 // by the leader's clock
	epoch := int32(-1)
	err = client.Retry{Every: quorumPoll}.Do(ctx, func() error {
		described, err := a.DescribeQuorum(ctx)
		if passes(err) {
			return client.Transient(err)
		} else if err != nil {
			return err
		}
		now := described.Leader.LastFetchTimestamp
		if described.LeaderEpoch != epoch {
			epoch, since = described.LeaderEpoch, now
		}
		for _, v := range described.CurrentVoters {
			undecided := v.LastFetchTimestamp < since && now-v.LastFetchTimestamp < quorumSilence.Milliseconds()
			if v.LastFetchTimestamp < 0 {
				undecided = now-since < quorumGreeting.Milliseconds()
			}
			if undecided {
				return client.Transientf("voter %d has not answered the active controller", v.ReplicaID)
			}
		}
		q = newQuorumState(described, since)
		q.dynamic, err = isDynamic(ctx, a, q)
		return err
	})
	return q, quorumError(err)
}

type replicaState = kmsg.DescribeQuorumResponseTopicPartitionReplicaState

// newQuorumState counts a voter as up if the leader has heard from it since the given time.
func newQuorumState(d *client.Quorum, since int64) quorumState {
	q := quorumState{leader: d.LeaderID, epoch: d.LeaderEpoch, committed: d.HighWatermark, end: d.Leader.LogEndOffset}
	recently := d.Leader.LastFetchTimestamp - quorumSilence.Milliseconds()
	members := func(replicas []replicaState, since int64) (all []quorumMember) {
		for _, r := range replicas {
			all = append(all, quorumMember{r.ReplicaID, r.ReplicaDirectoryID, r.LastFetchTimestamp >= since, r.LastCaughtUpTimestamp >= recently, q.end - max(r.LogEndOffset, 0)})
		}
		slices.SortStableFunc(all, func(a, b quorumMember) int { return int(a.id) - int(b.id) })
		return all
	}
	q.voters, q.observers = members(d.CurrentVoters, since), members(d.Observers, recently)
	return q
}

func isDynamic(ctx context.Context, a *client.Admin, q quorumState) (bool, error) {
	if len(q.voters) != 1 { // a sole voter shows its directory id in either case
		return !slices.ContainsFunc(q.voters, func(v quorumMember) bool { return v.directory == [16]byte{} }), nil
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "quire-tools", client.KafkaVersion
	resp, err := client.Call[*kmsg.ApiVersionsResponse](ctx, a, "describeFeatures", req)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(resp.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == metadata.KRaftVersion && f.MaxVersionLevel > 0
	}), nil
}

func (q quorumState) voter(id int32) (quorumMember, bool) {
	if i := slices.IndexFunc(q.voters, func(v quorumMember) bool { return v.id == id }); i >= 0 {
		return q.voters[i], true
	}
	return quorumMember{}, false
}

// with returns the quorum with a voter added, or put in place of the one with its id.
func (q quorumState) with(v quorumMember) quorumState {
	q.voters = append(q.without(v.id).voters, v)
	slices.SortFunc(q.voters, func(a, b quorumMember) int { return int(a.id) - int(b.id) })
	return q
}

func (q quorumState) without(id int32) quorumState {
	q.voters = slices.DeleteFunc(slices.Clone(q.voters), func(v quorumMember) bool { return v.id == id })
	return q
}

// survives is how many more voters may fail. It is negative without a running majority.
func (q quorumState) survives() int {
	var quorum balancer.Quorum
	for _, v := range q.voters {
		quorum.Voters = append(quorum.Voters, balancer.Voter{ID: v.id, Up: v.up})
	}
	return quorum.Spare(nil, nil)
}

// voterList is like "1, 2, 3 (down)".
func (q quorumState) voterList() string {
	var names []string
	for _, v := range q.voters {
		name := fmt.Sprint(v.id)
		switch {
		case v.up:
		case slices.ContainsFunc(q.observers, func(o quorumMember) bool { return o.id == v.id && o.directory != v.directory && o.up }):
			name += " (observer)"
		default:
			name += " (down)"
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}

func (q quorumState) tolerance() string {
	if q.survives() <= 0 {
		return "no voter failure"
	}
	return command.Count(int64(q.survives()), "voter failure")
}

// safetyChange is the sentence of a plan that compares two quorums.
func safetyChange(before, after quorumState) string {
	return fmt.Sprintf("The quorum survives %s now (voters %s), and %s afterwards (voters %s).", before.tolerance(), before.voterList(), after.tolerance(), after.voterList())
}

// errFragileQuorum marks the one refusal of checkVoterRemoval that force overrides.
var errFragileQuorum = errors.New("add a voter first, with quire cluster add-voter")

// checkVoterRemoval returns the effect on safety of removing a voter, or why it must stay. It returns neither for a node that is no voter.
func checkVoterRemoval(q quorumState, id int32, force bool) (safety string, err error) {
	if _, votes := q.voter(id); !votes {
		return "", nil
	}
	switch after := q.without(id); {
	case len(after.voters) == 0:
		return "", fmt.Errorf("node %d is the only voter, and a cluster needs one: add another first, with quire cluster add-voter", id)
	case after.survives() < 0:
		return "", fmt.Errorf("without voter %d, no majority of the voters %s would run: start or remove those that are down first", id, after.voterList())
	case !q.dynamic:
		return "", errors.New("the quorum is static, so its voters cannot change: while all of them run, make it dynamic with " +
			"quire kafka-features --bootstrap-server HOST:PORT upgrade --feature kraft.version=1")
	case q.survives() > 0 && after.survives() == 0 && !force:
		return "", fmt.Errorf("without voter %d, the quorum (voters %s) would survive no failure: %w", id, after.voterList(), errFragileQuorum)
	default:
		return safetyChange(q, after), nil
	}
}

// removeVoter takes a node's vote away, and returns once that is committed. It checks the removal again before each attempt.
func removeVoter(ctx context.Context, a *client.Admin, id int32, force bool) error {
	return changeVoters(ctx, a, func(q quorumState) (bool, error) {
		v, votes := q.voter(id)
		if !votes {
			return true, nil
		}
		if _, err := checkVoterRemoval(q, id, force); err != nil {
			return false, err
		}
		return false, requestRemoval(ctx, a, v)
	})
}

// requestRemoval asks once. A leader that has just taken over refuses until it has heard from the other voters, so that
// refusal is retried, and the caller's own check decides.
func requestRemoval(ctx context.Context, a *client.Admin, v quorumMember) error {
	err := a.RemoveVoter(ctx, v.id, v.directory)
	if errors.Is(err, kerr.InvalidRequest) {
		return client.NewError(kerr.RequestTimedOut, "%v", err)
	}
	return err
}

// changeVoters calls step until it finds the quorum as wanted and that state is committed. A request's outcome is unknown
// after a failover, so only the quorum's state counts.
func changeVoters(ctx context.Context, a *client.Admin, step func(quorumState) (done bool, err error)) error {
	var seen *quorumState // when step was first done, in this epoch
	var cause error       // why an attempt has not settled it
	err := client.Retry{Every: quorumPoll}.Do(ctx, func() error {
		q, err := readQuorum(ctx, a)
		if err != nil {
			return err
		}
		done, err := step(q)
		if err != nil && !passes(err) {
			return quorumError(err)
		}
		if !done {
			seen = nil
		} else if seen == nil || seen.epoch != q.epoch {
			seen = &q
		}
		if seen != nil && q.committed >= seen.end {
			return nil
		}
		cause = cmp.Or(err, cause, errors.New("a majority of the voters has not confirmed it"))
		return client.Transient(cause)
	})
	if err != nil && cause != nil && ctx.Err() != nil {
		return fmt.Errorf("the change was not committed in time: %w\nIt may still take effect; run the command again", err)
	}
	return err
}

// passes reports whether a request of the quorum may succeed, or prove unnecessary, when the quorum is read again.
func passes(err error) bool {
	if client.Is(err, kerr.NotLeaderForPartition, kerr.NotController, kerr.RequestTimedOut, kerr.DuplicateVoter, kerr.VoterNotFound,
		kerr.NetworkException) {
		return true
	}
	_, ofRequest := errors.AsType[*client.Error](err)
	_, ofBroker := errors.AsType[*kerr.Error](err)
	connectionBroke := ofRequest && !ofBroker && !errors.Is(err, client.ErrTLS)
	return connectionBroke
}

func quorumError(err error) error {
	switch {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return errors.New("not authorized: reading the quorum needs Describe on the cluster, and changing its voters needs Alter")
	case passes(err):
		return fmt.Errorf("the active controller does not answer; start a majority of the voters: %w", err)
	}
	return err
}
