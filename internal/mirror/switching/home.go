package switching

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// A HomeChange makes the source of a pair its home cluster. It has changed nothing until Run.
type HomeChange struct {
	Needless bool // the source is home already

	*mirror.Link
}

// NewHomeChange fails unless the target is the source's standby at present.
func NewHomeChange(ctx context.Context, source, target *transfer.Cluster) (*HomeChange, error) {
	l, err := mirror.OpenLink(ctx, source, target)
	if err != nil {
		return nil, err
	}
	h := &HomeChange{Link: l}
	return h, target.Retry(ctx, nil, func() error { return h.plan(ctx) })
}

func (h *HomeChange) plan(ctx context.Context) error {
	source, target, err := h.Survey(ctx)
	if err != nil {
		return err
	}
	copies := target.Names(private.MirrorState.IsCopy)
	if err := h.CheckSource(source, target, copies); err != nil {
		return err
	}
	followsTarget := func(name string) bool { return h.FollowsTarget(source.MirrorOf(name)) }
	if len(copies) == 0 || slices.ContainsFunc(source.AllNames(), followsTarget) {
		return errors.New("--from must be the cluster that the applications use, and --bootstrap-server its standby. " +
			"After a promotion or failover, first run quire mirror reverse")
	}
	if err := h.FindRole(ctx, source, target); err != nil {
		return err
	}
	h.Needless = !h.IntoHome()
	return nil
}

// Run stores the new roles. The new home cluster comes first, so that one of the two is protected at all times.
func (h *HomeChange) Run(ctx context.Context) error {
	standby := mirror.Role{Peer: h.Source.ID, Since: max(time.Now().UnixMilli(), h.Role.Load().Since+1)}
	back := h.Turned()
	back.Role.Store(new(standby.Opposite(h.Target.ID)))
	h.Role.Store(&standby)
	return h.Target.Retry(ctx, nil, func() error {
		if h.Source.Brokers > 0 { // any other source cannot be a target
			if err := back.StoreRole(ctx); err != nil {
				return err
			}
		}
		return h.StoreRole(ctx)
	})
}

// storeOriginals precedes the deletion of any of the topics.
func (r *Reversal) storeOriginals(ctx context.Context, source, target mirror.Survey, names []string) error {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isSuccessor(source, target, name) })
	originals := map[string]mirror.Original{}
	err := r.Target.ReadConfigs(ctx, names, func(name string, c transfer.TopicConfigs) {
		maps.DeleteFunc(c.Own, func(key, _ string) bool { return strings.HasSuffix(key, ".throttled.replicas") }) // they name replicas
		originals[name] = mirror.Original{
			Successor: mirror.IDText(source.Described[name].ID), Configs: c.Own, Replicas: mirror.ReplicationFactor(target.Topics[name]),
		}
	})
	if err != nil {
		return r.Target.Blame(err)
	}
	return r.State.Update(ctx, func(t *mirror.Table) {
		for name, o := range originals {
			t.Set(mirror.OriginalPrefix+name, o)
		}
	})
}

// checkWayHome names the configs that somebody has set in the standby, and that do not come home. It fails if one of them keeps records
// that the home cluster would delete: after the reversal, the standby would delete them too.
func (p *Promotion) checkWayHome(ctx context.Context, copies []string) error {
	outward, err := p.Turned().LastRun(ctx)
	if err != nil || outward.Selection.NoConfigs {
		return err
	}
	away, home := map[string]transfer.TopicConfigs{}, map[string]transfer.TopicConfigs{}
	sourceErr := p.Source.ReadChosenConfigs(ctx, copies, func(name string, c transfer.TopicConfigs) { away[name] = c })
	targetErr := p.Target.ReadConfigs(ctx, copies, func(name string, c transfer.TopicConfigs) { home[name] = c })
	if err := transfer.Worse(p.Source.Blame(sourceErr), p.Target.Blame(targetErr)); err != nil {
		return err
	}
	var changed, keeping []string
	for name, set := range away {
		for key, value := range set.Own {
			if !copying.IsCopied(key) || value == home[name].Effective[key] || value == outward.Selection.RetentionConfigs(name)[key] {
				continue
			}
			text := fmt.Sprintf("%s=%s of %s", key, value, name)
			changed = append(changed, text)
			if deletesSoonerBy(key, home[name].Effective, set.Effective) {
				keeping = append(keeping, text)
			}
		}
	}
	if len(keeping) > 0 {
		return fmt.Errorf("the home cluster would delete records that the source keeps by these configs: %s. "+
			"Give each the same value in both clusters with quire topic config, and run the command again",
			units.Some(mirror.Sorted(keeping)))
	}
	p.Warnings = append(p.Warnings, mirror.NamingAll("The home cluster keeps its own configs. Set these there if you want them: %s.",
		changed)...)
	return nil
}

// deletesSoonerBy reports whether one key makes a topic delete a record that one with the other configs would still keep.
func deletesSoonerBy(key string, configs, than map[string]string) bool {
	expires := strings.Contains(configs["cleanup.policy"], "delete")
	deletes := key == "cleanup.policy" || (expires && (key == "retention.ms" || key == "retention.bytes"))
	return deletes && transfer.Stricter(key, configs, than)
}
