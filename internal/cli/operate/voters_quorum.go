package operate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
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
	// voterChangeTimeout bounds one change of the voters, with its retries.
	voterChangeTimeout = time.Minute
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
func readQuorum(ctx context.Context, a *client.Admin) (quorumState, error) {
	var since int64 // by the leader's clock
	epoch, began := int32(-1), time.Now()
	for {
		described, err := a.DescribeQuorum()
		if err != nil {
			if !passes(err) || time.Since(began) > a.APITimeout || !pause(ctx) {
				return quorumState{}, quorumError(ctx, err)
			}
			continue
		}
		now := described.Leader.LastFetchTimestamp
		if described.LeaderEpoch != epoch {
			epoch, since = described.LeaderEpoch, now
		}
		undecided := slices.ContainsFunc(described.CurrentVoters, func(v replicaState) bool {
			if v.LastFetchTimestamp < 0 {
				return now-since < quorumGreeting.Milliseconds()
			}
			return v.LastFetchTimestamp < since && now-v.LastFetchTimestamp < quorumSilence.Milliseconds()
		})
		if !undecided || time.Since(began) > a.APITimeout {
			q := newQuorumState(described, since)
			q.dynamic, err = isDynamic(a, q)
			return q, err
		}
		if !pause(ctx) {
			return quorumState{}, ctx.Err()
		}
	}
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

func isDynamic(a *client.Admin, q quorumState) (bool, error) {
	if len(q.voters) != 1 { // a sole voter shows its directory id in either case
		return !slices.ContainsFunc(q.voters, func(v quorumMember) bool { return v.directory == [16]byte{} }), nil
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "quire-tools", client.KafkaVersion
	resp, err := client.Call[*kmsg.ApiVersionsResponse](a, "describeFeatures", req)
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
		if !v.up {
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
		return false, requestRemoval(a, v)
	})
}

// requestRemoval asks once. A leader that has just taken over refuses until it has heard from the other voters, so that
// refusal is retried, and the caller's own check decides.
func requestRemoval(a *client.Admin, v quorumMember) error {
	err := a.RemoveVoter(v.id, v.directory)
	if errors.Is(err, kerr.InvalidRequest) {
		return client.NewError(kerr.RequestTimedOut, "%v", err)
	}
	return err
}

// changeVoters calls step until it finds the quorum as wanted and that state is committed. A request's outcome is unknown
// after a failover, so only the quorum's state counts.
func changeVoters(ctx context.Context, a *client.Admin, step func(quorumState) (done bool, err error)) error {
	var seen *quorumState // when step was first done, in this epoch
	cause := errors.New("a majority of the voters has not confirmed it")
	for deadline := time.Now().Add(voterChangeTimeout); ; {
		q, err := readQuorum(ctx, a)
		if err != nil {
			return err
		}
		done, err := step(q)
		switch {
		case err != nil && !passes(err):
			return quorumError(ctx, err)
		case err != nil:
			cause = err
		}
		if !done {
			seen = nil
		} else if seen == nil || seen.epoch != q.epoch {
			seen = &q
		}
		switch {
		case seen != nil && q.committed >= seen.end:
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("the change was not committed within %s: %w\nIt may still take effect; run the command again", units.FormatDuration(voterChangeTimeout), cause)
		case !pause(ctx):
			return ctx.Err()
		}
	}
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

func quorumError(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return errors.New("not authorized: reading the quorum needs Describe on the cluster, and changing its voters needs Alter")
	case passes(err):
		return fmt.Errorf("the active controller does not answer; start a majority of the voters: %w", err)
	}
	return err
}

func pause(ctx context.Context) bool {
	command.Pause(ctx, quorumPoll)
	return ctx.Err() == nil
}
