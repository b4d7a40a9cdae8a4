package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/quire-log/quire/internal/transfer"
)

// A Link is a source, a target, and what is copied between them.
type Link struct {
	Source, Target *Site
	State          *stateLog
	Role           atomic.Pointer[Role] // of the target; nil until FindRole
	Selector
}

func OpenLink(ctx context.Context, source, target *transfer.Cluster) (l *Link, err error) {
	l = &Link{}
	if l.Target, err = OpenTarget(ctx, target); err != nil {
		return nil, err
	}
	l.State = newStateLog(l.Target)
	if source != nil {
		l.Source, err = openSite(ctx, source, "source")
	}
	return l, err
}

// Turned returns the link in the other direction, which has no selection.
func (l *Link) Turned() *Link {
	return &Link{Source: l.Target, Target: l.Source, State: newStateLog(l.Source)}
}

// Choose sets what is copied, before any goroutine starts.
func (l *Link) Choose(s Selection) (err error) {
	l.Selector, err = s.Compile()
	l.Source.Quick.ChoosesGroup, l.Target.Quick.ChoosesGroup = l.Group, l.Group
	l.Source.noConfigs = s.NoConfigs
	return err
}

// LastRun returns the zero value if no mirror has run.
func (l *Link) LastRun(ctx context.Context) (last Run, _ error) {
	err := l.State.Read(ctx, func(t *Table) { last = Get[Run](t, RunKey) })
	return last, err
}

func (l *Link) Survey(ctx context.Context) (source, target Survey, err error) {
	if target, err = l.Target.Survey(ctx); err == nil && l.Source != nil {
		source, err = l.Source.Survey(ctx)
	}
	return source, target, err
}

// CheckSource fails unless the named copies were made from the link's source.
func (l *Link) CheckSource(source, target Survey, copies []string) error {
	for name, t := range target.Described {
		if source.Described[name].ID == t.ID && t.Mirror.State.IsCopy() {
			return errSameCluster
		}
	}
	isTarget := func(address string) bool { return slices.Contains(target.Addresses(), address) }
	if l.Source.ID == l.Target.ID && slices.ContainsFunc(source.Addresses(), isTarget) { // container images have a default id
		return errSameCluster
	}
	for _, name := range copies {
		if from := target.Described[name].Mirror.Cluster; from != l.Source.ID {
			return fmt.Errorf("--from is cluster %s, but topic %s is a copy from cluster %s, and a target has one source at a time. "+
				"Correct --from, or promote or delete the copies that quire mirror status lists", l.Source.ID, name, from)
		}
	}
	return nil
}

var errSameCluster = errors.New("--from and --bootstrap-server are the same cluster")
