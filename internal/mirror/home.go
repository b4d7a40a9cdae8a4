package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// This file stores which cluster of a pair is home. keeps I16

// A role is what a cluster stores about its pair. The other cluster stores the opposite one, once it is a target itself.
type role struct {
	Peer string `json:"peer"` // the id of the other cluster
	Home bool   `json:"home,omitempty"`
	// Undecided means that both clusters count as home, because they changed places several times before roles were stored.
	Undecided bool  `json:"undecided,omitempty"`
	Since     int64 `json:"since"` // the newer of two roles applies
}

const undecidedNotice = "It is not known which cluster is home, so no configs and no deletions of records are copied. " +
	"While the applications use the home cluster, run quire mirror home --from HOME --bootstrap-server STANDBY."

// opposite returns the role of the other cluster. id is that of the cluster which has r.
func (r role) opposite(id string) role {
	return role{Peer: id, Home: !r.Home || r.Undecided, Undecided: r.Undecided, Since: r.Since}
}

// hasCopied reports whether a cluster has, or has had, a copy from another.
func (s survey) hasCopied(cluster string) bool {
	return slices.ContainsFunc(s.allNames(), func(name string) bool {
		m := s.mirrorOf(name)
		if m.State == private.Moved {
			return m.Created > 0 && m.FormerSource == cluster
		}
		return m.State != "" && m.Cluster == cluster
	})
}

// storedRole returns the zero value unless the target has a role in this pair. reversed means that a reversal has run into it.
func (l *link) storedRole(ctx context.Context) (r role, reversed bool, _ error) {
	err := l.state.read(ctx, func(t *table) {
		r = get[role](t, roleKey)
		for key := range t.values {
			reversed = reversed || strings.HasPrefix(key, originalPrefix)
		}
	})
	if r.Peer != l.source.id {
		r = role{}
	}
	return r, reversed, err
}

// findRole sets the role of the target, and changes nothing in the clusters. The first mirror of a pair makes its source home.
func (l *link) findRole(ctx context.Context, source, target survey) error {
	own, targetReversed, err := l.storedRole(ctx)
	var other role
	var sourceReversed bool
	targetCopied, sourceCopied := target.hasCopied(l.source.id), source.hasCopied(l.target.id)
	if err == nil && sourceCopied {
		other, sourceReversed, err = l.turned().storedRole(ctx)
	}
	if err != nil {
		return fmt.Errorf("finding out which cluster is home: %w", err)
	}
	found := role{Peer: l.source.id, Since: max(time.Now().UnixMilli(), own.Since+1)}
	switch {
	case !targetCopied && !sourceCopied: // a role may be left from an earlier pair
	case other.Since > own.Since:
		found = other.opposite(l.source.id)
	case own.Peer != "":
		found = own
	case targetCopied != sourceCopied: // this case and the next are for the pairs that 0.8.0 has begun
		found.Home = sourceCopied
	default:
		found.Undecided = targetReversed == sourceReversed
		found.Home = targetReversed || found.Undecided
	}
	l.role.Store(&found)
	return nil
}

// storeRole follows findRole, and precedes the first change of the target.
func (l *link) storeRole(ctx context.Context) error {
	return l.state.update(ctx, l.noteRole)
}

func (l *link) noteRole(t *table) {
	l.followRole(t)
	t.set(roleKey, l.role.Load())
}

// followRole takes over a role that another command has stored since findRole.
func (l *link) followRole(t *table) {
	if stored := get[role](t, roleKey); stored.Peer == l.source.id && stored.Since > l.role.Load().Since {
		l.role.Store(&stored)
	}
}

// intoHome reports whether the target is the home cluster.
func (l *link) intoHome() bool { return l.role.Load().Home }

// roleWarnings names what the target's role keeps the mirror from doing.
func (l *link) roleWarnings() (all []string) {
	if l.role.Load().Undecided {
		all = append(all, undecidedNotice)
	}
	if l.intoHome() && l.RetentionMs != 0 {
		all = append(all, "--retention has no effect, because the target is the home cluster. See quire mirror home.")
	}
	return all
}

// A HomeChange makes the source of a pair its home cluster. It has changed nothing until Run.
type HomeChange struct {
	Needless bool // the source is home already

	*link
}

// NewHomeChange fails unless the target is the source's standby at present.
func NewHomeChange(ctx context.Context, source, target *transfer.Cluster) (*HomeChange, error) {
	l, err := openLink(ctx, source, target)
	if err != nil {
		return nil, err
	}
	h := &HomeChange{link: l}
	return h, target.Retry(ctx, nil, func() error { return h.plan(ctx) })
}

func (h *HomeChange) plan(ctx context.Context) error {
	source, target, err := h.survey(ctx)
	if err != nil {
		return err
	}
	copies := target.names(private.MirrorState.IsCopy)
	if err := h.checkSource(source, target, copies); err != nil {
		return err
	}
	followsTarget := func(name string) bool { return h.followsTarget(source.mirrorOf(name)) }
	if len(copies) == 0 || slices.ContainsFunc(source.allNames(), followsTarget) {
		return errors.New("--from must be the cluster that the applications use, and --bootstrap-server its standby. " +
			"After a promotion or failover, first run quire mirror reverse")
	}
	if err := h.findRole(ctx, source, target); err != nil {
		return err
	}
	h.Needless = !h.intoHome()
	return nil
}

// Run stores the new roles. The new home cluster comes first, so that one of the two is protected at all times.
func (h *HomeChange) Run(ctx context.Context) error {
	standby := role{Peer: h.source.id, Since: max(time.Now().UnixMilli(), h.role.Load().Since+1)}
	back := h.turned()
	back.role.Store(new(standby.opposite(h.target.id)))
	h.role.Store(&standby)
	return h.target.Retry(ctx, nil, func() error {
		if h.source.brokers > 0 { // any other source cannot be a target
			if err := back.storeRole(ctx); err != nil {
				return err
			}
		}
		return h.storeRole(ctx)
	})
}

// An original describes a topic before a reversal closed it, for the case that it is deleted and copied anew.
type original struct {
	Successor string            `json:"successor"` // its topic id
	Configs   map[string]string `json:"configs,omitempty"`
	Replicas  int               `json:"replicas"`
}

// originalOf returns the zero value unless a topic was turned around to follow the one with that id.
func originalOf(t *table, name, sourceID string) original {
	if o := get[original](t, originalPrefix+name); o.Successor == sourceID {
		return o
	}
	return original{}
}

// storeOriginals precedes the deletion of any of the topics.
func (r *Reversal) storeOriginals(ctx context.Context, source, target survey, names []string) error {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isSuccessor(source, target, name) })
	originals := map[string]original{}
	err := r.target.ReadConfigs(ctx, names, func(name string, c transfer.TopicConfigs) {
		maps.DeleteFunc(c.Own, func(key, _ string) bool { return strings.HasSuffix(key, ".throttled.replicas") }) // they name replicas
		originals[name] = original{idText(source.described[name].ID), c.Own, replicationFactor(target.Topics[name])}
	})
	if err != nil {
		return r.target.blame(err)
	}
	return r.state.update(ctx, func(t *table) {
		for name, o := range originals {
			t.set(originalPrefix+name, o)
		}
	})
}

// checkWayHome names the configs that somebody has set in the standby, and that do not come home. It fails if one of them keeps records
// that the home cluster would delete: after the reversal, the standby would delete them too.
func (p *Promotion) checkWayHome(ctx context.Context, copies []string) error {
	outward, err := p.turned().lastRun(ctx)
	if err != nil || outward.Selection.NoConfigs {
		return err
	}
	away, home := map[string]transfer.TopicConfigs{}, map[string]transfer.TopicConfigs{}
	sourceErr := p.source.readConfigs(ctx, copies, func(name string, c transfer.TopicConfigs) { away[name] = c })
	targetErr := p.target.ReadConfigs(ctx, copies, func(name string, c transfer.TopicConfigs) { home[name] = c })
	if err := transfer.Worse(p.source.blame(sourceErr), p.target.blame(targetErr)); err != nil {
		return err
	}
	var changed, keeping []string
	for name, set := range away {
		for key, value := range set.Own {
			if !isCopied(key) || value == home[name].Effective[key] || value == outward.Selection.retentionConfigs(name)[key] {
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
			"Give each the same value in both clusters with quire topic config, and run the command again", units.Some(sorted(keeping)))
	}
	p.Warnings = append(p.Warnings, namingAll("The home cluster keeps its own configs. Set these there if you want them: %s.", changed)...)
	return nil
}

// deletesSoonerBy reports whether one key makes a topic delete a record that one with the other configs would still keep.
func deletesSoonerBy(key string, configs, than map[string]string) bool {
	expires := strings.Contains(configs["cleanup.policy"], "delete")
	deletes := key == "cleanup.policy" || (expires && (key == "retention.ms" || key == "retention.bytes"))
	return deletes && transfer.Stricter(key, configs, than)
}
