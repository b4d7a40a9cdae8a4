package redrive

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/share/deadletter"
)

const (
	// A killed run keeps others out for one session. shortSession is the least that a broker allows by default.
	// longSession is the default of consumers, for a broker with a higher group.min.session.timeout.ms.
	shortSession, longSession = 6 * time.Second, 45 * time.Second
	// joinSlack is how much longer than a session a run waits for another. That one may have been killed during the 3 s of
	// group.initial.rebalance.delay.ms.
	joinSlack      = 5 * time.Second
	heartbeatEvery = time.Second
	leaveTimeout   = 2 * time.Second
)

// ErrOtherRun means that a run has stopped because another may be sending the same dead letters.
var ErrOtherRun = errors.New("another redrive")

// A fence is a run's membership of the progress group. The run's only protocol has a random name, and a coordinator admits no
// member that shares no protocol with the others. So the group has at most one member, and only that one can commit. keeps I9
//
// Unlike a transactional id, this needs no other permission than the commits do.
type fence struct {
	admin        *client.Admin
	group, topic string
	name         string // of the protocol, and the instance id, by which a repeated JoinGroup replaces the first
	session      time.Duration
	member       string
	generation   int32
}

// alone calls work while no other run can send. It ends work's context if the coordinator has ended the membership.
func (w *walk) alone(ctx context.Context, work func(context.Context) error) error {
	f := &fence{
		admin: w.Admin, group: deadletter.ProgressGroup(w.Group), topic: w.Topic, name: "redrive-" + rand.Text(), session: shortSession,
	}
	if err := f.enter(ctx); err != nil {
		return err
	}
	defer f.leave(ctx)
	deadline.Renew(ctx)
	w.fence = f
	var heartbeats sync.WaitGroup
	defer heartbeats.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	heartbeats.Go(func() { cancel(f.stay(ctx)) })
	err := work(ctx)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, ErrOtherRun) {
		return cause
	}
	return err
}

// enter waits long enough for the session of a killed run to end.
func (f *fence) enter(ctx context.Context) error {
	began := time.Now()
	err := client.Retry{}.Do(ctx, func() error {
		switch err := f.join(ctx); {
		case client.Is(err, kerr.InconsistentGroupProtocol):
			busy := fmt.Errorf("%w is under way, as the member of group %s", ErrOtherRun, f.group)
			if time.Since(began) > f.session+joinSlack {
				return busy
			}
			return client.Transient(busy)
		case client.Is(err, kerr.InvalidSessionTimeout) && f.session != longSession:
			f.session = longSession
			return client.Transient(err)
		case isExpelled(err), err != nil && client.MayPass(err):
			return client.Transient(err)
		default:
			return err
		}
	})
	if err != nil && !errors.Is(err, ErrOtherRun) {
		return fmt.Errorf("joining group %s: %w", f.group, client.Needs(err, "Read on that group"))
	}
	return err
}

// join subscribes to the dead-letter topic like a consumer, so that the group's offsets are kept and shown as those of one.
func (f *fence) join(ctx context.Context) error {
	const protocolType = "consumer"
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{f.topic}}
	sessionMs := int32(f.session.Milliseconds())
	joined, err := client.Call[*kmsg.JoinGroupResponse](ctx, f.admin, "joinGroup", &kmsg.JoinGroupRequest{
		Group: f.group, InstanceID: &f.name, SessionTimeoutMillis: sessionMs, RebalanceTimeoutMillis: sessionMs,
		ProtocolType: protocolType, Protocols: []kmsg.JoinGroupRequestProtocol{{Name: f.name, Metadata: subscription.AppendTo(nil)}},
	})
	if err != nil {
		return err
	}
	if err := client.BrokerError(joined.ErrorCode, nil); err != nil {
		return err
	}
	f.member, f.generation = joined.MemberID, joined.Generation
	nothing := new(kmsg.ConsumerMemberAssignment).AppendTo(nil)
	synced, err := client.Call[*kmsg.SyncGroupResponse](ctx, f.admin, "syncGroup", &kmsg.SyncGroupRequest{
		Group: f.group, Generation: f.generation, MemberID: f.member, InstanceID: &f.name, ProtocolType: new(protocolType),
		Protocol: &f.name, GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: f.member, MemberAssignment: nothing}},
	})
	if err != nil {
		return err
	}
	return client.BrokerError(synced.ErrorCode, nil)
}

// stay sends heartbeats until ctx ends or the membership is lost. It goes on after any other failure, because a new coordinator
// begins the session again. If the session does end unnoticed, the next commit fails.
func (f *fence) stay(ctx context.Context) error {
	for timing.Sleep(ctx, heartbeatEvery) {
		limited, cancel := context.WithTimeout(ctx, f.session/2)
		req := &kmsg.HeartbeatRequest{Group: f.group, Generation: f.generation, MemberID: f.member, InstanceID: &f.name}
		resp, err := client.Call[*kmsg.HeartbeatResponse](limited, f.admin, "heartbeat", req)
		if cancel(); err == nil && isExpelled(client.BrokerError(resp.ErrorCode, nil)) {
			return f.lost()
		}
	}
	return nil
}

// leave spares the next run the wait for the end of the session.
func (f *fence) leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	req := &kmsg.LeaveGroupRequest{Group: f.group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: f.member, InstanceID: &f.name}}}
	f.admin.Requests(ctx, "leaveGroup", req) //nolint:errcheck // after a failure, the session ends by itself
}

// commit commits an offset as the member.
func (f *fence) commit(ctx context.Context, offset client.CommittedOffset) error {
	asMember := client.CoordinatorAdmin(func(ctx context.Context, name string, req kmsg.Request) (kmsg.Response, error) {
		if r, isCommit := req.(*kmsg.OffsetCommitRequest); isCommit {
			r.Generation, r.MemberID, r.InstanceID = f.generation, f.member, &f.name
		}
		return f.admin.Requests(ctx, name, req)
	})
	err := asMember.CommitWithMetadata(ctx, f.group, []client.CommittedOffset{offset})
	if isExpelled(err) {
		return f.lost()
	}
	return err
}

func isExpelled(err error) bool {
	return client.Is(err, kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.FencedInstanceID, kerr.RebalanceInProgress)
}

func (f *fence) lost() error {
	return fmt.Errorf("%w may have begun, because this one is no longer the member of group %s, as after a pause of %v",
		ErrOtherRun, f.group, f.session)
}
