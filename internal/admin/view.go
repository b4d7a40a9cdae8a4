package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
)

var errNoLeader = errors.New("the controller quorum has no leader")

// errBehind is the cause of an outdated view that lies on this node.
var errBehind = errors.New("is behind with its metadata")

// View asks the active controller and the other nodes whether they answer. If this node knows no controller, it does not wait for one.
func (a *Server) View(ctx context.Context) *health.View {
	if a.node.Quorum.Status().Load().Leader >= 0 {
		return a.awaitView(ctx, false)
	}
	v := a.newView(a.askNodes(ctx, false).Gather())
	a.markOutdated(v, errNoLeader)
	return v
}

// awaitView outlasts the election of a controller. Its image has all metadata that was committed before the call, unless it is outdated.
// A local view asks only the controller.
func (a *Server) awaitView(ctx context.Context, local bool) *health.View {
	answers := a.askNodes(ctx, local)
	ctx, cancel := context.WithTimeout(ctx, answerTimeout+answerTimeout/5) // for both waits together
	defer cancel()
	q, err := a.describeQuorum(ctx)
	if err == nil {
		err = a.awaitMetadata(ctx, metadata.Offset(q.HighWatermark-1))
	}
	v := a.newView(answers.Gather())
	if err == nil {
		v.Quorum = q
	} else {
		a.markOutdated(v, err)
	}
	return v
}

// markOutdated blames the controllers only if this node can follow them. One that waits for its metadata disk misses their elections.
func (a *Server) markOutdated(v *health.View, cause error) {
	switch {
	case a.metadataDelayed():
		v.Outdated, v.Behind = fmt.Errorf("node %d %w, because it waits for its disk", a.node.ID, errBehind), true
	case a.node.Quorum.Status().Load().Leader < 0:
		v.Outdated = errNoLeader
	default:
		v.Outdated, v.Behind = cause, errors.Is(cause, errBehind)
	}
}

func (a *Server) metadataDelayed() bool { return a.node.Logs.MetadataSpeed() >= vfs.Delayed }

// scrapeView asks other nodes only on the active controller, which alone has the Quorum, or if there is none.
func (a *Server) scrapeView(ctx context.Context) *health.View {
	switch status := a.node.Quorum.Status().Load(); {
	case status.Leader < 0:
		return a.View(ctx)
	case status.Active:
		v := a.awaitView(ctx, false)
		// With a working disk it fences a dead broker within seconds. One that is not fenced may only refuse this controller's login.
		if disk := a.node.Logs.MetadataDiskState(); disk.Speed < vfs.Slow && disk.Refused == nil {
			maps.DeleteFunc(v.Answers, func(_ int32, failure error) bool { return failure != nil })
		}
		return v
	}
	return a.newView(nil)
}

// reportImage is the image that clients see. While a disk delays its publication, it is the newer one that the quorum has committed.
func (a *Server) reportImage() *metadata.Image {
	if a.diskDelayed() {
		return a.node.Quorum.Log().Image()
	}
	return a.node.Image()
}

func (a *Server) newView(answers nodeAnswers) *health.View {
	img, voters := a.reportImage(), a.node.Quorum.Status().Load().Voters
	v := &health.View{
		Node: a.node.ID, Image: img, Answers: map[int32]error{}, Voters: voters.IDs(), DynamicQuorum: voters.KRaftVersion > 0,
		Reports: map[int32]health.NodeReport{a.node.ID: {Findings: a.immediateFindings(), CleanStart: a.cleanStart()}},
		MinISR:  func(topic string) int { return a.node.MinISR(img, topic) },
	}
	for _, got := range answers {
		if !errors.Is(got.Err, errUndecided) {
			v.Answers[got.From] = got.Err
		}
		if got.Value != nil {
			v.Reports[got.From] = *got.Value
		}
	}
	if a.node.Quorum.Status().Load().Leader < 0 {
		if noLeader, ok := errors.AsType[*quorum.NoLeaderError](a.node.Quorum.Problem()); ok {
			v.SilentVoters = noLeader.Silent
		}
	}
	return v
}

// ping fails unless a broker answers within answerTimeout. It uses a request that Kafka serves too.
func (a *Server) ping(ctx context.Context, broker int32) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "quire", "ping"
	_, err := a.node.Brokers.Request(ctx, broker, req)
	return err
}

// metadataPatience is how long a view waits for the controller, and for its metadata. That is futile if this node's disk holds them up.
func (a *Server) metadataPatience() time.Duration {
	if a.metadataDelayed() {
		return answerTimeout / 2
	}
	return answerTimeout
}

func (a *Server) describeQuorum(ctx context.Context) (*kmsg.DescribeQuorumResponseTopicPartition, error) {
	ctx, cancel := context.WithTimeout(ctx, a.metadataPatience())
	defer cancel()
	resp, err := (&kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{
		{Topic: storage.MetadataPartition.Topic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}},
	}}).RequestWith(ctx, a.node.Controller)
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errors.New("the response lacks the metadata partition"))
	}
	q := &resp.Topics[0].Partitions[0]
	return q, kerr.ErrorForCode(q.ErrorCode)
}

func (a *Server) awaitMetadata(ctx context.Context, offset metadata.Offset) error {
	ctx, cancel := context.WithTimeout(ctx, a.metadataPatience())
	defer cancel()
	for a.reportImage().Offset() < offset && !a.node.Quorum.Log().State().Load().InTransaction {
		if !timing.Sleep(ctx, 5*time.Millisecond) {
			return fmt.Errorf("node %d %w", a.node.ID, errBehind)
		}
	}
	return nil
}
