package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/command"
)

// answerPatience is how long a cluster may be silent before it counts as down. A failover takes less.
const answerPatience = 10 * time.Second

// report returns a current report that says whether the given nodes, at most one, can stop.
func (p *pod) report(ctx context.Context, stopping ...member) (*admin.ClusterReport, error) {
	query := url.Values{}
	for _, m := range stopping {
		query.Set("maintenance", m.String())
	}
	var problems []error
	for _, address := range command.SplitList(p.brokerClient()["bootstrap.servers"]) { // one may be cut off from the controllers
		body, status, err := p.client([]string{address}).QueryAdmin(ctx, "/cluster", query)
		r := &admin.ClusterReport{}
		if err == nil && status != http.StatusOK {
			err = errors.New(strings.TrimSpace(string(body)))
		} else if err == nil {
			err = json.Unmarshal(body, r)
		}
		if err == nil && r.Outdated != "" {
			err = errors.New(r.Outdated)
		} else if err == nil {
			return r, nil
		}
		problems = append(problems, fmt.Errorf("%s: %w", address, err))
	}
	return nil, fmt.Errorf("the cluster does not answer: %w", errors.Join(problems...))
}

// patientReport is report, repeated for answerPatience. Each attempt asks all brokers, however long a silent one takes.
func (p *pod) patientReport(ctx context.Context, stopping ...member) (r *admin.ClusterReport, err error) {
	err = p.awaitUntil(ctx, time.Now().Add(answerPatience), "the cluster answers", func() (err error) {
		r, err = p.report(ctx, stopping...)
		return err
	})
	return r, err
}

func broker(r *admin.ClusterReport, m member) (balancer.BrokerReport, bool) {
	if i := slices.IndexFunc(r.Brokers, func(b balancer.BrokerReport) bool { return b.ID == int32(m) }); i >= 0 {
		return r.Brokers[i], true
	}
	return balancer.BrokerReport{}, false
}

// inSync says what a broker has to catch up with. A partition without a leader may wait for a pod that is broken, and the
// report does not tell its replicas from the others.
func inSync(r *admin.ClusterReport, m member) error {
	switch b, _ := broker(r, m); {
	case m.isBroker() && !b.Up:
		return fmt.Errorf("broker %s is not up", m)
	case b.OutOfSync > 0 && (r.Survives.Records == nil || r.Survives.Records.Failures >= 0):
		return fmt.Errorf("broker %s has %s out of sync", m, command.Count(int64(b.OutOfSync), "replica"))
	}
	return nil
}

// canStop says why a pod must wait. What waiting does not cure, such as a topic with one replica, does not count.
func (s spec) canStop(r *admin.ClusterReport, m member) error {
	var causes []string
	for _, o := range r.Stop.Obstacles {
		if o.Example != "" {
			o.Cause += ", as for " + o.Example
		}
		causes = append(causes, o.Cause)
	}
	if voters := len(r.Quorum.Voters); r.Quorum.Votes(int32(m)) && voters < int(min(s.Controllers, 3)) {
		causes = append(causes, fmt.Sprintf("only %d of %d controllers have their vote", voters, s.Controllers))
	}
	if len(causes) == 0 {
		return nil
	}
	for _, b := range r.Brokers {
		if !b.Up {
			causes = append(causes, s.podName(member(b.ID))+" is down or does not answer")
		}
	}
	return fmt.Errorf("%s cannot stop safely: %s", s.podName(m), strings.Join(causes, "; "))
}
