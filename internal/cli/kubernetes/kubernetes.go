package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/cli/cluster"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// Where the chart mounts its volumes.
const (
	specFile = "/etc/quire/cluster/cluster.json"
	tlsDir   = "/etc/quire/tls"
	usersDir = "/etc/quire/users"
	runDir   = "/run/quire" // in memory; also QUIRE_PROFILE_DIR
	dataDir  = "/var/lib/kafka/data"
)

const (
	pollEvery = time.Second
	logEvery  = 10 * time.Second
)

// A pod is the container in which a command runs.
type pod struct {
	spec
	env    command.Env
	log    *slog.Logger
	root   string
	getenv func(string) string
}

// Command is `quire kubernetes`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "kubernetes", Short: "start, stop and scale the pods of the Helm chart"}
	loaded := func(work func(*pod, context.Context) error) func(*pod, context.Context) error {
		return func(p *pod, ctx context.Context) error {
			if err := p.load(); err != nil {
				return err
			}
			return work(p, ctx)
		}
	}
	var renew bool
	prepare := step(env, "prepare", "write the properties of a pod's node and of its commands", 0,
		loaded(func(p *pod, ctx context.Context) error {
			if renew {
				return p.renewKeystore()
			}
			return p.prepare(ctx)
		}))
	prepare.Flags().BoolVar(&renew, "renew", false, "only install a renewed certificate, and exit with 1 if there was one")
	var mayDelete bool
	apply := step(env, "apply", "apply the files that its values name", 4*time.Minute, loaded(func(p *pod, ctx context.Context) error {
		if err := p.prepare(ctx); err != nil {
			return err
		}
		return p.apply(ctx, mayDelete)
	}))
	apply.Flags().BoolVar(&mayDelete, "delete-records", false, "allow a plan that deletes records")
	return command.Group(c, nil,
		step(env, "start", "run a pod's node, which joins its cluster if its volume is empty", 0, loaded((*pod).start)),
		step(env, "pre-stop", "wait until a pod's node can stop safely", 4*time.Minute, loaded((*pod).preStopHook)),
		step(env, "before-upgrade", "check new values, and decommission the pods that they remove", 4*time.Minute, (*pod).beforeUpgrade),
		step(env, "after-upgrade", "set the users' passwords, and give new brokers partitions", 4*time.Minute, loaded((*pod).afterUpgrade)),
		apply, prepare,
	)
}

// step declares a subcommand. timeout is the default of its --timeout, or 0 for a command without one.
func step(env command.Env, name, summary string, timeout time.Duration, work func(*pod, context.Context) error) *cobra.Command {
	c := &cobra.Command{Use: name, Short: summary, Long: "The Helm chart runs this to " + summary + ".", Args: command.NoArgs}
	root := c.Flags().String("root", "/", "`DIRECTORY` that holds the pod's volumes")
	limit := &timeout
	if timeout > 0 {
		limit = command.DurationFlag(c.Flags(), "timeout", timeout, "how long to wait for the cluster")
	}
	c.RunE = func(*cobra.Command, []string) error {
		ctx := context.Background()
		if timeout > 0 {
			var cancel func()
			ctx, cancel = context.WithTimeout(ctx, *limit)
			defer cancel()
		}
		p := &pod{env: env, log: slog.New(slog.NewTextHandler(env.Stderr, nil)), root: *root, getenv: os.Getenv}
		err := work(p, ctx)
		if err != nil && ctx.Err() != nil {
			err = connect.Diagnose(ctx, p.brokerClient(), err)
		}
		return err
	}
	return c
}

func (p *pod) path(parts ...string) string { return filepath.Join(p.root, filepath.Join(parts...)) }

func (p *pod) load() error {
	text, err := os.ReadFile(p.path(specFile))
	if err != nil {
		return fmt.Errorf("%w; this command runs in the pods of the Helm chart", err)
	}
	if p.spec, err = parseSpec(text); err != nil {
		return fmt.Errorf("%s: %w", specFile, err)
	}
	return nil
}

// connection reaches the cluster with the pod's own client properties.
func (p *pod) connection() *connect.Connection { return connect.FromFile(p.path(profileFile)) }

// operator changes the cluster, and writes its plans to stdout.
func (p *pod) operator(stdout io.Writer) cluster.Unattended {
	return cluster.Unattended{Connection: p.connection(), Stdout: stdout}
}

// await repeats a step until it succeeds, or fails with errOutdated. If ctx ends first, it returns the step's last error.
func (p *pod) await(ctx context.Context, what string, step func() error) error {
	return p.awaitUntil(ctx, time.Time{}, what, step)
}

// awaitUntil is await, but begins no step after end, unless that is zero.
func (p *pod) awaitUntil(ctx context.Context, end time.Time, what string, step func() error) error {
	logAt := time.Now()
	err := client.Retry{Every: pollEvery, Until: end}.Do(ctx, func() error {
		err := step()
		if err == nil || errors.Is(err, errOutdated) {
			return err
		}
		if !time.Now().Before(logAt) {
			p.log.Info("waiting until "+what, "cause", err)
			logAt = time.Now().Add(logEvery)
		}
		return client.Transient(err)
	})
	if err != nil {
		return fmt.Errorf("gave up waiting until %s: %w", what, err)
	}
	return nil
}
