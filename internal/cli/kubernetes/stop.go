package kubernetes

import (
	"context"
	"errors"
	"slices"

	"github.com/quire-log/quire/internal/command"
)

const stoppingFile = runDir + "/node/stopping"

// preStop holds back a pod that Kubernetes stops without regard to the others, such as the first of a rolling update.
func (p *pod) preStop(ctx context.Context) error {
	m, err := p.self()
	if err != nil {
		return err
	}
	if err := p.write(stoppingFile, nil); err != nil {
		return err
	}
	err = errors.New("no broker has answered")
	return p.await(ctx, p.podName(m)+" can stop", func() error {
		checked := make(chan error, 1)
		go func() { checked <- p.checkStop(ctx, m) }()
		select {
		case err = <-checked:
		case <-ctx.Done(): // the rest of the grace period is for the shutdown; the check ends with the process
			return err
		}
		if err != nil && allStopping(p.ask(ctx, m, "/stopping"), m) {
			command.Pause(ctx, 3*pollEvery) // for the others to see the same
			return nil
		}
		return err
	})
}

// allStopping reports whether a whole StatefulSet is shutting down, so that its pods would wait for each other in vain.
func allStopping(answers map[member]string, self member) bool {
	var own []string
	for m, answer := range answers {
		if m.isBroker() == self.isBroker() {
			own = append(own, answer)
		}
	}
	return slices.Contains(own, "true") && !slices.Contains(own, "false")
}

// checkStop says why a pod must not stop now. Nothing is to be kept up if the cluster is down, or does not know the node.
func (p *pod) checkStop(ctx context.Context, m member) error {
	r, err := p.patientReport(context.WithoutCancel(ctx), m) // the deadline must not make a running cluster look silent
	if err != nil {
		p.logFailure("not waiting for "+p.podName(m), err)
		return nil
	}
	return p.canStop(r, m)
}
