package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/cli/serve"
	"github.com/quire-log/quire/internal/command"
)

// reloadEvery is how often a renewed certificate is looked for.
const reloadEvery = 10 * time.Second

// start runs the node until it stops.
func (p *pod) start(ctx context.Context) error {
	signals := p.env.Signals() // from now on, so that the node misses none
	ctx, end := command.UntilInterrupted(ctx, p.env)
	defer end()
	m, err := p.self()
	if err == nil {
		err = p.prepare(ctx)
	}
	if err == nil {
		err = errors.Join(os.RemoveAll(p.path(stoppingFile)), os.RemoveAll(p.path(turnFile))) // of the container before this one
	}
	if err != nil {
		return err
	}
	stopRelay, err := p.relayHookLog()
	if err != nil {
		return err
	}
	defer stopRelay()
	l, err := net.Listen("tcp", ":"+probePort)
	if err != nil {
		return err
	}
	probes := &probes{node: "127.0.0.1:" + adminPort, volume: func() (string, error) { return p.describeVolume(m) }}
	probes.flags = p.probeFlags(m)
	defer probes.serve(l, p.log)()
	lost, err := p.awaitVolume(ctx, m, probes)
	if ctx.Err() != nil {
		return nil
	} else if err != nil {
		return err
	}
	// None is waited for: the process ends with the node.
	go followAddresses(ctx, *p)
	go p.settle(ctx, m, probes)
	go p.followCertificate(ctx)
	env := p.env
	env.Interrupted = func() <-chan os.Signal { return signals }
	var overrides []string
	if lost != "" {
		overrides = append(overrides, "log.dirs.lost="+lost)
	}
	return &command.ExitError{Code: serve.Node(env, p.path(serverFile), overrides)}
}

// settle gets the node its vote, and lets the pod become ready. It asks for the vote only until it has it, so that a
// scale-down can take it away. keeps I3
func (p *pod) settle(ctx context.Context, m member, probes *probes) {
	voted := !p.votes(m)
	step := func() error {
		if _, err := get(ctx, probes.node, "/livez"); err != nil { // a controller on a new volume fails /readyz until it votes
			return fmt.Errorf("the node is starting: %w", err)
		}
		if !voted {
			if err := p.operator(io.Discard).AddVoter(ctx, int32(m)); err != nil {
				return err
			}
			voted = true
		}
		r, err := p.report(ctx)
		if err != nil {
			return err
		}
		return inSync(r, m)
	}
	if p.await(ctx, "the pod is ready", func() error { return probes.hold(step()) }) == nil {
		p.log.Info("the pod is ready")
	}
}

func (p *pod) followCertificate(ctx context.Context) {
	for p.TLS {
		if timing.Sleep(ctx, reloadEvery); ctx.Err() != nil {
			return
		}
		_, err := p.writeKeystore()
		p.logFailure("the node keeps its certificate", err)
	}
}
