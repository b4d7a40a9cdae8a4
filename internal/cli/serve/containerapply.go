package serve

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/serde"
)

const (
	applyVariable    = "QUIRE_APPLY"
	replicasVariable = "QUIRE_APPLY_MAX_REPLICAS"
)

const (
	applyStepTimeout = time.Minute
	applyPauseMax    = 5 * time.Second
)

// mountedFiles are the files of applyVariable. It has a set or an error, and neither without the variable.
type mountedFiles struct {
	set *declared.Set
	err error
}

func readMountedFiles(variables map[string]string) mountedFiles {
	paths := command.SplitList(variables[applyVariable])
	if len(paths) == 0 {
		return mountedFiles{}
	}
	set, err := declared.Read(paths, strings.NewReader(""))
	if err != nil {
		return mountedFiles{err: fmt.Errorf("%s: %w", applyVariable, err)}
	}
	if text := strings.TrimSpace(variables[replicasVariable]); text != "" {
		limit, err := strconv.Atoi(text)
		if err != nil || limit < 1 {
			return mountedFiles{err: fmt.Errorf("%s is %q: expected a number of brokers", replicasVariable, text)}
		}
		set.LimitReplicas(limit)
	}
	return mountedFiles{set: set}
}

// applyFiles reports whether the files are in force. It tries until ctx ends, because a broker may be missing, another one may be
// making the same changes, or the operator may remove the cause.
func (l launch) applyFiles(ctx context.Context, n *node.Node) bool {
	reported := ""
	report := func(err error) {
		if ctx.Err() == nil && err.Error() != reported {
			reported = err.Error()
			l.log.Error("the files of "+applyVariable+" are not applied; the node serves, but its health check fails",
				"error", errors.Join(err, os.WriteFile(l.pending, []byte(reported), 0o644)))
		}
	}
	if l.files.set == nil {
		if l.files.err != nil {
			report(l.files.err)
		}
		return l.files.err == nil
	}
	for pause := pollInterval; ; pause = min(2*pause, applyPauseMax) {
		err := l.applyOnce(ctx, n)
		if err == nil {
			return true
		}
		if client.Is(err, kerr.InvalidReplicationFactor) {
			err = fmt.Errorf("%w\nIf no more brokers will join, set %s to their number", err, replicasVariable)
		}
		if report(err); !timing.Sleep(ctx, pause) {
			return false
		}
	}
}

func (l launch) applyOnce(ctx context.Context, n *node.Node) error {
	ctx, stop := deadline.Start(ctx, applyStepTimeout, errors.New("the cluster does not answer"))
	defer stop()
	admin, err := n.Admin()
	if err != nil {
		return err
	}
	defer admin.Close()
	registry := func(context.Context) (*serde.Registry, error) { return n.Schemas(), nil }
	p, err := plan.Make(ctx, plan.Cluster{Admin: admin, Registry: registry}, l.files.set)
	if err != nil {
		return err
	}
	if p.DeletesRecords() {
		return errors.New("they would delete records: correct them, or review their plan and run quire apply --delete-records")
	}
	if err := p.Apply(ctx); err != nil {
		return err
	}
	l.log.Info("applied the files of "+applyVariable, "changes", p.Summary(), "plan", strings.Join(p.Lines(), "\n"))
	return nil
}
