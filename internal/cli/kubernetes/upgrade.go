package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/cli/users"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// nextVariable has the spec of the coming release. The mounted one is that of the running release, unless kubectl apply has
// already replaced it.
const nextVariable = "QUIRE_NEXT_CLUSTER"

// check makes the checks of a pod's start for the whole cluster, and returns the users.
func (p *pod) check(ctx context.Context) (users map[string]string, err error) {
	principal, err := p.writeKeystore()
	if err != nil {
		return nil, err
	}
	for _, m := range []member{member(p.Brokers - 1), p.controller(0)} {
		if _, err := p.properties(m, principal, ""); err != nil {
			return nil, err
		}
	}
	return p.readUsers(ctx)
}

// beforeUpgrade makes the cluster and the release's objects fit the coming release, or fails.
func (p *pod) beforeUpgrade(ctx context.Context) (err error) {
	next := *p
	if next.spec, err = parseSpec([]byte(p.getenv(nextVariable))); err != nil {
		return fmt.Errorf("%s: %w; this command runs in a Job of the Helm chart", nextVariable, err)
	}
	if err := p.load(); errors.Is(err, fs.ErrNotExist) { // Argo CD runs this Job before the first sync too
		fmt.Fprintln(p.env.Stdout, "Nothing is installed yet.")
		return nil
	} else if err != nil {
		return err
	}
	if err = p.deleteOutdatedJobs(ctx); errors.Is(err, errOutdated) {
		return err
	}
	p.logFailure("the Jobs of earlier upgrades stay", err)
	if err := p.checkChange(next.spec); err != nil {
		return err
	}
	if _, err := next.check(ctx); err != nil {
		return err
	}
	if err := p.writeProperties(profileFile, p.brokerClient()); err != nil {
		return err
	}
	r, err := p.patientReport(ctx)
	if err != nil && p.shrinksTo(next.spec) {
		return fmt.Errorf("the cluster must run to be scaled down: %w", err)
	} else if err != nil {
		p.logFailure("the upgrade goes on, since it may be the repair", err)
		return nil
	}
	if err := p.resize(ctx, r, next.spec); err != nil {
		return err
	}
	// A rolling update stops its first pod without looking at the others.
	first := []member{member(min(p.Brokers, next.Brokers) - 1)}
	if p.Separate {
		first = append(first, p.controller(min(p.Controllers, next.Controllers)-1))
	}
	for _, m := range first {
		err := p.await(ctx, p.podName(m)+" can stop", func() error {
			r, err := p.stopReport(ctx, m)
			if r == nil {
				return err
			}
			return p.canStop(r, m)
		})
		if err != nil {
			return err
		}
	}
	return p.shrink(ctx, next.spec)
}

// afterUpgrade also follows the installation.
func (p *pod) afterUpgrade(ctx context.Context) error {
	if text := p.getenv(nextVariable); text != "" { // kubectl apply starts this Job even if the other objects were refused
		next, err := parseSpec([]byte(text))
		if err != nil {
			return fmt.Errorf("%s: %w", nextVariable, err)
		}
		if err := p.checkChange(next); err != nil {
			return err
		}
		if p.shrinksTo(next) {
			p.Brokers, p.Rebalance = min(p.Brokers, next.Brokers), false
		}
		p.Users = next.Users
	}
	users, err := p.check(ctx)
	if err == nil {
		err = p.writeProperties(profileFile, p.brokerClient())
	}
	if err != nil {
		return err
	}
	return p.await(ctx, "the cluster matches the release", func() error {
		r, err := p.report(ctx)
		if err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(users)) {
			if err := p.setPassword(ctx, name, users[name]); err != nil {
				return err
			}
			delete(users, name)
		}
		for id := range p.Brokers {
			if _, registered := broker(r, member(id)); !registered {
				return fmt.Errorf("%s has not joined", p.podName(member(id)))
			}
		}
		if err := p.checkStranded(r); err != nil {
			return err
		}
		// A controller that restarted just before its pod was removed has taken its vote again.
		if err := p.removeVoters(ctx, r, p.spec); err != nil || !p.Rebalance || !hasNewBroker(r) {
			return err
		}
		return p.operator(p.env.Stdout).Rebalance(ctx)
	})
}

// checkStranded fails if a broker that is down has replicas and no pod, as after an installation on the volumes of a larger release.
func (s spec) checkStranded(r *admin.ClusterReport) error {
	needed := s.Brokers
	for _, b := range r.Brokers {
		if !b.Up && b.Now.Replicas > 0 && member(b.ID).isBroker() {
			needed = max(needed, b.ID+1)
		}
	}
	if needed > s.Brokers {
		return fmt.Errorf("broker %d has replicas but no pod: keep its volume, set brokers.replicas to %d, and upgrade with --no-hooks; "+
			"if its volume is gone, run quire cluster decommission %[1]d", needed-1, needed)
	}
	return nil
}

func (p *pod) setPassword(ctx context.Context, name, text string) error {
	password, err := command.ReadPassword(ctx, command.Env{Stdin: strings.NewReader(text)}, true)
	if err == nil {
		err = p.connection().With(ctx, func(ctx context.Context, a *client.Admin) error {
			return users.SetPassword(ctx, a, name, password)
		})
	}
	if err != nil {
		return fmt.Errorf("setting the password of user %s: %w", name, err)
	}
	fmt.Fprintf(p.env.Stdout, "Set the password of user %s.\n", name)
	return nil
}

// hasNewBroker reports whether a broker has less than half its share of the replicas.
func hasNewBroker(r *admin.ClusterReport) bool {
	total, least := 0, r.Brokers[0].Now.Replicas
	for _, b := range r.Brokers {
		total, least = total+b.Now.Replicas, min(least, b.Now.Replicas)
	}
	return 2*least*len(r.Brokers) < total
}
