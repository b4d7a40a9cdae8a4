package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/timing"
)

// The other pods see these files through the probes /stopping and /turn.
const (
	stoppingFile = runDir + "/node/stopping" // the pod is to stop
	turnFile     = runDir + "/node/turn"     // it is about to
)

// probeFlags returns those files by the path of their probe.
func (p *pod) probeFlags(m member) map[string]string {
	return map[string]string{"/stopping": p.path(stoppingFile), p.namedStopping(m): p.path(stoppingFile), "/turn": p.path(turnFile)}
}

// noticeTime is how long a pod stays, so that those that are deleted with it see that.
const noticeTime = 3 * time.Second

// preStop holds back a pod until the cluster can do without it. keeps I5
func (p *pod) preStop(ctx context.Context) error {
	m, err := p.self()
	if err != nil {
		return err
	}
	if err := p.write(stoppingFile, nil); err != nil {
		return err
	}
	stopping := map[member]bool{} // by the last answer of each pod, which may have ended since
	allStop := func() bool {
		for other, answer := range p.askStopping(ctx) {
			stopping[other] = answer == "true"
		}
		return p.allStopping(stopping, m)
	}
	for until := time.Now().Add(noticeTime); time.Now().Before(until) && ctx.Err() == nil; timing.Sleep(ctx, pollEvery) {
		allStop()
	}
	return p.await(ctx, p.podName(m)+" can stop", func() error {
		if allStop() {
			timing.Sleep(ctx, noticeTime)
			return nil
		}
		return p.tryStop(ctx, m)
	})
}

// askStopping also reaches the pods that have lost their names.
func (p *pod) askStopping(ctx context.Context) map[member]string {
	return askEach(p.members(), func(m member) (string, error) {
		answer, err := get(ctx, p.address(m, probePort), "/stopping")
		var unresolved *net.DNSError
		if errors.As(err, &unresolved) {
			return p.askByLastAddress(ctx, m, probePort)
		}
		return answer, err
	})
}

// allStopping reports whether a whole StatefulSet is shutting down, so that its pods would wait for each other in vain.
// A pod that has never answered may be about to return.
func (s spec) allStopping(stopping map[member]bool, self member) bool {
	others := slices.DeleteFunc(s.members(), func(m member) bool { return m == self || m.isBroker() != self.isBroker() })
	return len(others) > 0 && !slices.ContainsFunc(others, func(m member) bool { return !stopping[m] })
}

// tryStop succeeds if the pod has the turn, and can stop.
func (p *pod) tryStop(ctx context.Context, m member) error {
	r, err := p.stopReport(ctx, m)
	if r == nil {
		return err
	}
	if err := p.canStop(r, m); err != nil { // a pod that has to wait keeps no other waiting
		return err
	}
	pods := p.members() // the mounted spec may lag behind a scale-up
	for _, b := range r.Brokers {
		if b.ID >= p.Brokers && member(b.ID).isBroker() {
			pods = append(pods, member(b.ID))
		}
	}
	askPods := func(path string) map[member]string { return ask(ctx, p.spec, pods, path) }
	return p.inTurn(ctx, m, askPods, func(running map[member]string) error {
		r, err := p.report(ctx, m)
		if err != nil {
			return err
		}
		for _, v := range r.Quorum.Voters { // the quorum takes some seconds to miss a voter
			if other := member(v.ID); v.Up && other != m && p.votes(other) && running[other] == "" {
				return fmt.Errorf("%s does not answer, and may just have stopped", p.podName(other))
			}
		}
		return p.canStop(r, m)
	})
}

// inTurn runs check while no other pod has the turn, and keeps the turn if it succeeds. Each pod shows its claim before it
// looks for others, so of two that claim at once at least one gives way.
func (p *pod) inTurn(ctx context.Context, m member, ask func(path string) map[member]string, check func(map[member]string) error) error {
	err := p.write(turnFile, nil)
	if err != nil {
		return err
	}
	turns := ask("/turn")
	running := ask("/stopping")
	for other, answer := range running {
		if answer == "true" && turns[other] == "" { // only its second answer has arrived
			turns[other] = "true"
		}
	}
	for other, answer := range turns {
		if other != m && answer == "true" {
			err = fmt.Errorf("%s stops first", p.podName(other))
		}
	}
	if err == nil {
		err = check(running)
	}
	if err != nil {
		err = errors.Join(err, os.Remove(p.path(turnFile)))
		timing.Sleep(ctx, rand.N(pollEvery)) // so that two do not meet again
	}
	return err
}

// stopReport returns no report and no error if nothing is to be kept up, because the cluster is down or does not know the node.
func (p *pod) stopReport(ctx context.Context, m member) (*admin.ClusterReport, error) {
	r, err := p.patientReport(ctx, m)
	if err != nil && ctx.Err() != nil { // the deadline must not make a running cluster look silent
		return nil, fmt.Errorf("no broker has answered: %w", err)
	}
	p.logFailure("not waiting for "+p.podName(m), err)
	if err != nil {
		return nil, nil
	}
	return r, nil
}
