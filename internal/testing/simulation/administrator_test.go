package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// administratorSettings enable ACLs and tokens. All clients are super users.
var administratorSettings = []string{
	"authorizer.class.name=" + config.StandardAuthorizer, "super.users=User:ANONYMOUS;User:admin", "delegation.token.secret.key=simulation",
}

// An administrator changes resources at random, and knows what each must be.
type administrator struct {
	*workload
	random *rand.Rand
	epoch  quorum.Epoch // the latest of the quorum when its last request ended
}

// A resource is a topic, a user's quotas or the like. Its fields are the model of it.
type resource interface {
	// change makes one random change, and applies it to the model.
	change(a *administrator) error
	// compare returns what an image has, and what the model has. Equal values print alike.
	compare(img *metadata.Image) (got, want any)
}

// contradictions are the answers that the administrator gets only if a change was lost, or if a valid one is refused.
var contradictions = []error{
	kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.TopicAlreadyExists, kerr.InvalidPartitions, kerr.ResourceNotFound,
	kerr.DelegationTokenNotFound, kerr.InvalidRequest, kerr.InvalidConfig, kerr.SecurityDisabled, kerr.UnsupportedVersion,
}

// administratorClient changes one new resource a few times in a row, and then pauses so that the nodes' images can become equal.
// After an error it forgets the resource, since the request may take effect at any later time.
func (w *workload) administratorClient() func() func() {
	a := &administrator{workload: w, random: w.newRandom()}
	return func() func() {
		var known []resource
		for i := a.random.IntN(100); w.pause(time.Duration(1000 + a.random.IntN(3000))); i++ {
			r := newResources[i%len(newResources)](fmt.Sprint("administered-", i))
			var err error
			for n := 1 + a.random.IntN(6); n > 0 && err == nil; n-- {
				err = r.change(a)
			}
			w.log.Info("SIMULATION: administer", "resource", fmt.Sprintf("%T%+[1]v", r), "error", err)
			if err == nil {
				known = append(known, r)
			} else if slices.ContainsFunc(contradictions, func(e error) bool { return errors.Is(err, e) }) {
				w.t.Errorf("SAFETY: a change of %T%+[1]v is refused: %v", r, err)
			}
		}
		return func() { a.check(known) }
	}
}

// Request sends req once, as a broker forwards it for User:admin. A broker would repeat it after a failover, and a late copy
// could then undo the next change.
func (a *administrator) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	id := a.controller()
	if id < 0 {
		return nil, kerr.NotController
	}
	// A deposed controller answers from its old image if that needs no change.
	if n := a.node(id); n == nil || n.Quorum().Epoch < a.epoch {
		return nil, kerr.NotController
	}
	defer a.noteEpoch()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	envelope, err := wire.NewEnvelope(req, acl.Session{Principal: auth.User("admin")})
	if err != nil {
		return nil, err
	}
	resp, err := a.hosts[id].clients.Load().Request(ctx, address(id, controllerPort), envelope)
	if err != nil {
		return nil, err
	}
	answer := resp.(*kmsg.EnvelopeResponse)
	if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
		return nil, err
	}
	return peer.DecodeResponse(req, 0, answer.ResponseData)
}

func (a *administrator) noteEpoch() {
	for _, h := range a.hosts {
		if n := h.node.Load(); n != nil {
			a.epoch = max(a.epoch, n.Quorum().Epoch)
		}
	}
}

// send returns the response to the newest version of req, or else the first error in it.
func (a *administrator) send(req kmsg.Request) (kmsg.Response, error) {
	req.SetVersion(req.MaxVersion())
	resp, err := a.Request(a.ctx, req)
	if err != nil {
		return nil, err
	}
	wire.Reply(resp).ErrorCodes(func(code int16) {
		if err == nil {
			err = kerr.ErrorForCode(code)
		}
	})
	return resp, err
}

// check compares the models with each node's image, with a snapshot of one, and with what a joining node fetches.
func (a *administrator) check(known []resource) {
	a.await("all nodes have the same metadata offset", a.healthy)
	img := a.image()
	file, err := (&metadata.Snapshot{Records: img.Records()}).AppendTo(nil, 0)
	a.must(err)
	snapshot, err := metalog.ParseSnapshot(metalog.SnapshotID{End: img.Offset() + 1, Epoch: img.Epoch()}, file)
	a.must(err)
	images := map[string]*metadata.Image{"a snapshot": snapshot.Image(), "a joining node": a.discover()}
	for _, id := range a.ids() {
		images[fmt.Sprint("node ", id)] = a.node(id).Image()
	}
	for where, img := range images {
		for _, r := range known {
			if got, want := r.compare(img); fmt.Sprint(got) != fmt.Sprint(want) {
				a.violation("%s has %v and not %v for %T%+[4]v", where, got, want, r)
			}
		}
	}
	a.t.Logf("%d administered resources", len(known))
	a.checkReport(img)
	a.checkUsers(known)
}

func (a *administrator) discover() (img *metadata.Image) {
	a.await("the metadata log can be fetched", func() bool {
		found, err := quorum.Discover(a.t.Context(), a.dialer, []string{address(1, controllerPort), address(2, controllerPort)}, false)
		if err == nil {
			img = found.Image
		}
		return err == nil
	})
	return img
}

// checkUsers compares the SCRAM models with a broker's answers.
func (a *administrator) checkUsers(known []resource) {
	for _, r := range known {
		m, isUser := r.(*scramModel)
		if !isUser {
			continue
		}
		req := &kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: m.user}}}
		resp, err := req.RequestWith(a.t.Context(), a.anyBroker())
		a.must(err)
		described := map[int8]int32{}
		for _, c := range resp.Results[0].CredentialInfos {
			described[c.Mechanism] = c.Iterations
		}
		if !maps.Equal(described, m.iterations) {
			a.violation("user %s is described with the iterations %v, and not %v", m.user, described, m.iterations)
		}
	}
}

// checkReport asks what a rebalance during one broker's maintenance would do. The report must name every broker.
func (a *administrator) checkReport(img *metadata.Image) {
	id := a.anyBroker().broker
	query := &private.Message{APIKey: private.AdminKey, Body: fmt.Append(nil, "/cluster?rebalance=true&maintenance=", id)}
	body, _, err := private.ReadAdminResponse(a.hosts[id].clients.Load().Request(a.t.Context(), address(id, brokerPort), query))
	a.must(err)
	var report balancer.Report
	if err := json.Unmarshal(body, &report); err != nil {
		a.violation("the cluster report is %s: %v", body, err)
	}
	for b := range img.Brokers() {
		if !slices.ContainsFunc(report.Brokers, func(r balancer.BrokerReport) bool { return r.ID == b.ID }) {
			a.violation("the cluster report lacks broker %d: %s", b.ID, body)
		}
	}
}
