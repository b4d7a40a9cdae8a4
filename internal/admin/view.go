package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
)

var errNoLeader = errors.New("the controller quorum has no leader")

// errBehind means that a view is outdated because of this node, not because of the controllers.
var errBehind = errors.New("is behind with its metadata")

// A viewer builds the health.View of the cluster, from the metadata and from what the other nodes answer.
type viewer struct {
	peers  *peerSet
	checks *selfCheck

	// The fields below are copied from Options.
	id          int32
	machine     string
	image       func() *metadata.Image
	outdated    func() bool
	hears       func(*metadata.Broker) bool
	logs        Logs
	brokers     coordinator.Brokers
	quorum      *quorum.Quorum
	controller  kmsg.Requestor
	minISR      func(img *metadata.Image, topic string) int
	controllers func(ctx context.Context, id int32, req kmsg.Request) (kmsg.Response, error)
}

func newViewer(o Options, peers *peerSet, checks *selfCheck) *viewer {
	return &viewer{
		peers: peers, checks: checks,
		id: o.ID, machine: o.Machine, image: o.Image, outdated: o.Outdated, hears: o.Hears, logs: o.Logs, brokers: o.Brokers,
		quorum: o.Quorum, controller: o.Controller, minISR: o.MinISR, controllers: o.Controllers,
	}
}

// view builds a view by asking the active controller and the other nodes. If this node knows no controller, it does not wait for one.
func (vw *viewer) view(ctx context.Context) *health.View {
	if vw.quorum.Status().Load().Leader >= 0 {
		return vw.awaitView(ctx, false)
	}
	v := vw.newView(vw.askNodes(ctx, false).Gather())
	vw.markOutdated(v, errNoLeader)
	return v
}

// awaitView is like view, but waits long enough for the election of a controller. Unless the view is outdated, its image has all
// metadata that was committed before the call. With local, it asks only the controller.
func (vw *viewer) awaitView(ctx context.Context, local bool) *health.View {
	answers := vw.askNodes(ctx, local)
	ctx, cancel := context.WithTimeout(ctx, answerTimeout+answerTimeout/5) // for all waits together
	defer cancel()
	q, err := vw.describeQuorum(ctx)
	describedAt := time.Now()
	if err == nil {
		err = vw.awaitMetadata(ctx, metadata.Offset(q.HighWatermark-1))
	}
	v := vw.newView(answers.Gather())
	if err == nil {
		v.Quorum = q
		v.Heard = append(vw.heardSince(ctx, v, describedAt), vw.fencedButHeard(v)...)
	} else {
		vw.markOutdated(v, err)
	}
	return v
}

// contactInterval is longer than a running node goes without a message to the active controller.
const contactInterval = time.Second

// heardSince returns the active brokers of health.View.Heard.
// A broker without a free file descriptor answers nobody new, but keeps its connections.
func (vw *viewer) heardSince(ctx context.Context, v *health.View, describedAt time.Time) (heard []int32) {
	for id, failure := range v.Answers {
		if v.Silent(id) && v.Image.Broker(id).Active() && !oserror.Refused(failure) {
			heard = append(heard, id)
		}
	}
	if len(heard) == 0 || !timing.Sleep(ctx, contactInterval-time.Since(describedAt)) {
		return nil
	}
	later, err := vw.describeQuorum(ctx)
	if err != nil || later.LeaderEpoch != v.Quorum.LeaderEpoch {
		return nil // they stay silent
	}
	return slices.DeleteFunc(heard, func(id int32) bool { return silenceOf(later, id) >= contactInterval })
}

// fencedButHeard returns the other brokers of health.View.Heard. One that cannot store its metadata only pings.
func (vw *viewer) fencedButHeard(v *health.View) (heard []int32) {
	for b := range v.Image.Brokers() {
		if b.Fenced && !b.InControlledShutdown && v.Silent(b.ID) && !oserror.Refused(v.Answers[b.ID]) && vw.hears(b) {
			heard = append(heard, b.ID)
		}
	}
	return heard
}

// markOutdated sets the reason why a view is outdated. It blames the controllers only if this node is able to follow them:
// a node that waits for its metadata disk misses their elections.
func (vw *viewer) markOutdated(v *health.View, cause error) {
	switch {
	case vw.metadataDelayed():
		v.Outdated = fmt.Errorf("node %d %w, because it waits for its disk", vw.id, errBehind)
		v.Behind = true
	case vw.outdated != nil && vw.outdated():
		v.Outdated = fmt.Errorf("node %d %w, and the controllers have taken it out of service", vw.id, errBehind)
		v.Behind, v.Removed = true, true
	case vw.quorum.Status().Load().Leader < 0:
		v.Outdated = errNoLeader
	default:
		v.Outdated = cause
		v.Behind = errors.Is(cause, errBehind)
	}
}

func (vw *viewer) metadataDelayed() bool { return vw.logs.MetadataSpeed() >= vfs.Delayed }

// scrapeView builds the view for /metrics. It asks the other nodes only if this node is the active controller, or there is none.
// So only the active controller's view has a Quorum.
func (vw *viewer) scrapeView(ctx context.Context) *health.View {
	switch status := vw.quorum.Status().Load(); {
	case status.Leader < 0:
		return vw.view(ctx)
	case status.Active:
		v := vw.awaitView(ctx, false)
		// If its own disk works, the controller fences a dead broker within seconds. So a broker that is not fenced
		// and does not answer may only be refusing this controller's login, and does not count as silent.
		disk := vw.logs.MetadataDiskState()
		canFence := disk.Speed < vfs.Slow && disk.Refused == nil
		if canFence {
			maps.DeleteFunc(v.Answers, func(_ int32, failure error) bool { return failure != nil })
		}
		return v
	}
	return vw.newView(nil)
}

// reportImage returns the image that clients see. While a disk delays the publication of images,
// it returns the newer one that the quorum has committed.
func (vw *viewer) reportImage() *metadata.Image {
	if diskDelayed(vw.logs) {
		return vw.quorum.Log().Image()
	}
	return vw.image()
}

func (vw *viewer) newView(answers nodeAnswers) *health.View {
	img := vw.reportImage()
	voters := vw.quorum.Status().Load().Voters
	v := &health.View{
		Node: vw.id, Image: img, Answers: map[int32]error{}, Voters: voters.IDs(), DynamicQuorum: voters.KRaftVersion > 0,
		Reports: map[int32]health.NodeReport{
			vw.id: {Findings: vw.checks.immediateFindings(), CleanStart: vw.checks.cleanStart(), Machine: vw.machine, Version: release()},
		},
		MinISR: func(topic string) int { return vw.minISR(img, topic) },
	}
	for _, got := range answers {
		if !errors.Is(got.Err, errUndecided) {
			v.Answers[got.From] = got.Err
		}
		if got.Value != nil {
			v.Reports[got.From] = *got.Value
		}
	}
	if vw.quorum.Status().Load().Leader < 0 {
		if noLeader, ok := errors.AsType[*quorum.NoLeaderError](vw.quorum.Problem()); ok {
			v.SilentVoters = noLeader.Silent
		}
	}
	return v
}

// metadataPatience returns how long a view waits for the controller and for its metadata.
// It is shorter if this node's metadata disk is delayed, since waiting is then unlikely to help.
func (vw *viewer) metadataPatience() time.Duration {
	if vw.metadataDelayed() {
		return answerTimeout / 2
	}
	return answerTimeout
}

func (vw *viewer) describeQuorum(ctx context.Context) (*kmsg.DescribeQuorumResponseTopicPartition, error) {
	ctx, cancel := context.WithTimeout(ctx, vw.metadataPatience())
	defer cancel()
	q, _, err := quorum.Ask(ctx, vw.controller)
	return &q, err
}

// awaitMetadata waits until reportImage has reached an offset. It does not wait for a metadata transaction that is still open.
func (vw *viewer) awaitMetadata(ctx context.Context, offset metadata.Offset) error {
	ctx, cancel := context.WithTimeout(ctx, vw.metadataPatience())
	defer cancel()
	for vw.reportImage().Offset() < offset && !vw.quorum.Log().State().Load().InTransaction {
		if !timing.Sleep(ctx, 5*time.Millisecond) {
			return fmt.Errorf("node %d %w", vw.id, errBehind)
		}
	}
	return nil
}
