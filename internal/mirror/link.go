package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/quire-log/quire/internal/transfer"
)

// A link is a source, a target, and what is copied between them.
type link struct {
	source, target *site
	state          *stateLog
	role           atomic.Pointer[role] // of the target; nil until findRole
	selector
}

func openLink(ctx context.Context, source, target *transfer.Cluster) (l *link, err error) {
	l = &link{}
	if l.target, err = openTarget(ctx, target); err != nil {
		return nil, err
	}
	l.state = newStateLog(l.target)
	if source != nil {
		l.source, err = openSite(ctx, source, "source")
	}
	return l, err
}

// turned returns the link in the other direction, which has no selection.
func (l *link) turned() *link {
	return &link{source: l.target, target: l.source, state: newStateLog(l.source)}
}

// choose sets what is copied, before any goroutine starts.
func (l *link) choose(s Selection) (err error) {
	l.selector, err = s.compile()
	l.source.quick.ChoosesGroup, l.target.quick.ChoosesGroup = l.group, l.group
	l.source.noConfigs = s.NoConfigs
	return err
}

// lastRun returns the zero value if no mirror has run.
func (l *link) lastRun(ctx context.Context) (last run, _ error) {
	err := l.state.read(ctx, func(t *table) { last = get[run](t, runKey) })
	return last, err
}

func (l *link) survey(ctx context.Context) (source, target survey, err error) {
	if target, err = l.target.survey(ctx); err == nil && l.source != nil {
		source, err = l.source.survey(ctx)
	}
	return source, target, err
}

// checkSource fails unless the named copies were made from the link's source.
func (l *link) checkSource(source, target survey, copies []string) error {
	for name, t := range target.described {
		if source.described[name].ID == t.ID && t.Mirror.State.IsCopy() {
			return errSameCluster
		}
	}
	isTarget := func(address string) bool { return slices.Contains(target.Addresses(), address) }
	if l.source.id == l.target.id && slices.ContainsFunc(source.Addresses(), isTarget) { // container images have a default id
		return errSameCluster
	}
	for _, name := range copies {
		if from := target.described[name].Mirror.Cluster; from != l.source.id {
			return fmt.Errorf("--from is cluster %s, but topic %s is a copy from cluster %s, and a target has one source at a time. "+
				"Correct --from, or promote or delete the copies that quire mirror status lists", l.source.id, name, from)
		}
	}
	return nil
}

var errSameCluster = errors.New("--from and --bootstrap-server are the same cluster")
