package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"runtime"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/security/audit"
)

var errSlowStart = errors.New("the start took longer than server.max.startup.time.ms")

// Start returns a node that serves. A broker of a cluster waits for a majority of the controllers.
func Start(ctx context.Context, o Options) (*Node, error) {
	o = o.withDefaults()
	if runtime.GOOS == "windows" && o.FS == vfs.OS() { // logs rename open files, and fsync directories
		return nil, errors.New("a node cannot keep its logs on a Windows file system: use WSL, a container or an in-memory node")
	}
	guards := guard.NewCounter(guard.ObserverOf(ctx))
	n, err := start(ctx, o, guards)
	if damage, ok := errors.AsType[*metadataDamage](err); ok {
		if err := damage.setAside(ctx); err != nil {
			return nil, err
		}
		return start(ctx, o, guards)
	}
	return n, err
}

// start makes one attempt, and leaves nothing running if that fails.
func start(ctx context.Context, o Options, guards *guard.Counter) (*Node, error) {
	serving, end := make(chan *Node), &outcome{done: make(chan struct{})}
	go func() { // keeps I4
		defer close(end.done)
		p := newProcess(o.FS, o.Log, guards)
		defer memory.HurryAfter(p.stopAsked)()
		n := startParts(ctx, p, o, end)
		if n == nil {
			cause := p.awaitStop()
			end.err = errors.Join(cause.err, p.unwind(cause))
			return
		}
		serving <- n
		cause := p.awaitStop()
		end.err = errors.Join(cause.report(p.log), p.unwind(cause))
		if failure := p.firstFailure.Load(); failure != nil && failure != cause {
			guard.SelfStop.Error(p.log, "a fatal error has cut the hand-over short", "error", failure.err)
		}
	}()
	select {
	case n := <-serving:
		return n, nil
	case <-end.done:
		return nil, end.err
	}
}

// startParts returns nil if the node has to stop before it serves. It first checks the settings and the ports, so that a mistake in
// them changes nothing on disk. keeps I1, I5
func startParts(ctx context.Context, p *process, o Options, end *outcome) *Node {
	cfg := newConfiguration(p.log, o.Properties)
	ctx, cancel := context.WithTimeoutCause(ctx, cfg.StartupMax, errSlowStart)
	defer cancel()
	defer context.AfterFunc(p.stopAsked, cancel)()
	defer memory.HurryAfter(ctx)()
	s := steps{ctx: ctx, life: p.lifetime, before: o.Hooks.beforeStep}
	if err := checkProperties(p.log, o.Properties); err != nil { // not a step, because the deadline of the steps is among them
		p.fail(err)
	}
	reports := &lateServices{life: p.lifetime}

	ports := step(s, "ports", func() (*ports, error) { return reservePorts(p, cfg, o) })
	auditLog := step(s, "audit log", func() (*audit.Log, error) { return openAuditLog(p, cfg) })
	stored := step(s, "directories", func() (*store, error) { return openStore(ctx, ports, o) })
	base := step(s, "quorum", func() (*shared, error) { return openShared(ctx, ports, stored, auditLog, o) })
	local := step(s, "controller", func() (controllerRole, error) { return startController(base, reports) })
	joined := step(s, "join", func() (*member, error) { return joinQuorum(ctx, base, local, o.Joining) })
	registered := step(s, "registration", func() (*session, error) { return register(ctx, joined) })
	replicas := step(s, "replicas", func() (*replicaSet, error) { return loadReplicas(ctx, registered) })
	broker := step(s, "broker", func() (*brokerRole, error) { return startBroker(replicas), nil })
	served := step(s, "services", func() (*services, error) { return startServices(broker), nil })
	s.do("damage report", func() error { return broker.reportDamage(ctx) })
	s.do("unfencing", func() error { return broker.activate(ctx, served.server) })
	listeners := step(s, "listeners", func() (httpListeners, error) { return served.listen(o.Console) })
	return step(s, "ready", func() (*Node, error) {
		reports.publish(served)
		p.ready.Store(true)
		if !o.Hooks.KeepLogsDeferred {
			p.run(broker.replicas.OpenDeferred)
		}
		return &Node{shared: base, options: o, broker: broker, services: served, http: listeners, outcome: end}, nil
	})
}

func checkProperties(log *slog.Logger, properties map[string]string) error {
	warnings, err := config.CheckStatic(properties)
	for _, w := range warnings {
		log.Warn(w)
	}
	return err
}

// steps runs the steps of a start until the node has to stop, and skips the rest. So a step can rely on the values of all earlier ones.
type steps struct {
	ctx    context.Context
	life   *lifetime
	before func(step string, life *lifetime) // may be nil
}

func (s steps) do(name string, work func() error) {
	if s.before != nil && s.life.stopAsked.Err() == nil {
		s.before(name, s.life)
	}
	err := cmp.Or(s.life.stopAsked.Err(), s.ctx.Err())
	if err == nil {
		err = work()
	}
	if err != nil {
		s.life.stop(causeOfFailedStep(s.ctx, err))
	}
}

// step is steps.do for work that returns a value.
func step[T any](s steps, name string, build func() (T, error)) (value T) {
	s.do(name, func() (err error) {
		value, err = build()
		return err
	})
	return value
}
