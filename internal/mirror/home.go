package mirror

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/transfer"
)

// This file keeps what the old main cluster had of its own, while it is the standby. keeps I13

// A home describes a topic before a reversal made it a copy. Its successor's configs can differ although nobody has changed them: by
// the mirror's --retention or --no-configs, by the defaults of the brokers, or because a failover has missed a change.
type home struct {
	Successor string            `json:"successor"` // its topic id
	Configs   map[string]string `json:"configs,omitempty"`
	Replicas  int               `json:"replicas"`
	// Opened has the Defining configs with which the successor was opened. Only changes to those are copied.
	Opened map[string]string `json:"opened,omitempty"`
	// Follows has the Configs that are not the topic's own: it got them as a standby, and the main cluster has declined them.
	Follows []string `json:"follows,omitempty"`
	// KeepsRecords means that the successor deletes records earlier, so that its log start offset is not copied.
	KeepsRecords bool `json:"keeps_records,omitempty"`
}

// homeOf returns the zero value unless a topic was turned around to follow the one with that id.
func homeOf(t *table, name, sourceID string) home {
	if h := get[home](t, homePrefix+name); h.Successor == sourceID {
		return h
	}
	return home{}
}

// keeps reports whether the topic keeps its own value of a config, or its lack of one.
func (h home) keeps(key string, successor transfer.TopicConfigs) bool {
	was, wasSet := h.Opened[key]
	is, isSet := successor.Defining[key]
	unchanged := is == was && isSet == wasSet
	return h.Successor != "" && unchanged && isCopied(key) && !slices.Contains(h.Follows, key)
}

// keepUnchanged replaces those configs of a copy that the topic keeps.
func (h home) keepUnchanged(configs map[string]string, successor transfer.TopicConfigs) {
	for _, key := range keysOf(configs, h.Configs) {
		if own, set := h.Configs[key]; set && h.keeps(key, successor) {
			configs[key] = own
		} else if h.keeps(key, successor) {
			delete(configs, key)
		}
	}
}

func keysOf(a, b map[string]string) []string {
	return sorted(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b)))
}

// storeOwn precedes each step that lets a mirror change the target.
func (r *Reversal) storeOwn(ctx context.Context, source, target survey, names []string) error {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isSuccessor(source, target, name) })
	own, successors := map[string]transfer.TopicConfigs{}, map[string]transfer.TopicConfigs{}
	ownErr := r.target.ReadConfigs(ctx, names, func(name string, c transfer.TopicConfigs) { own[name] = c })
	successorsErr := r.source.ReadConfigs(ctx, names, func(name string, c transfer.TopicConfigs) { successors[name] = c })
	rights, rightsErr := r.compareRights(ctx)
	if err := cmp.Or(r.target.blame(ownErr), r.source.blame(successorsErr), rightsErr); err != nil {
		return err
	}
	homes := map[string]home{}
	var removed map[string]string
	err := r.former.state.read(ctx, func(t *table) {
		removed = rights.removedInTarget(t)
		for _, name := range names {
			opened := openingOf(t, name, source.described[name].Mirror).Configs
			if opened == nil {
				opened = r.guessOpened(own[name], successors[name])
			}
			h := newHome(own[name], opened, homeOf(t, name, idText(target.described[name].ID)))
			h.Successor, h.Replicas = idText(source.described[name].ID), replicationFactor(target.Topics[name])
			homes[name] = h
		}
	})
	if err != nil {
		return err
	}
	return r.state.update(ctx, func(t *table) {
		for name, h := range homes {
			t.set(homePrefix+name, h)
		}
		for id := range removed {
			t.set(withheldPrefix+id, true)
		}
		for _, id := range rights.common { // one may be removed before a mirror has seen it
			t.set(rightPrefix+id, true)
		}
	})
}

// newHome describes a topic whose successor was opened with some configs, and has a home of its own if it is the main cluster's again.
func newHome(own transfer.TopicConfigs, opened map[string]string, ofSuccessor home) home {
	h := home{Configs: own.Own, Opened: opened}
	maps.DeleteFunc(h.Configs, func(key, _ string) bool { return strings.HasSuffix(key, ".throttled.replicas") }) // they name replicas
	for _, key := range keysOf(ofSuccessor.Configs, ofSuccessor.Opened) {
		if declined := ofSuccessor.keeps(key, own) && ofSuccessor.Configs[key] != ofSuccessor.Opened[key]; declined {
			h.Follows = append(h.Follows, key)
		}
	}
	h.KeepsRecords = slices.ContainsFunc([]string{"retention.ms", "retention.bytes", "cleanup.policy"}, func(key string) bool {
		return transfer.Stricter(key, opened, own.Defining) && !slices.Contains(h.Follows, key)
	})
	return h
}

// guessOpened returns the configs that the former mirror would have given to a copy, for one that was opened without a record of them.
func (r *Reversal) guessOpened(own, successor transfer.TopicConfigs) map[string]string {
	if r.former.NoConfigs {
		return successor.Defining
	}
	configs := maps.Clone(own.Defining)
	if ms := r.former.RetentionMs; ms != 0 {
		configs["retention.ms"], configs["retention.bytes"] = strconv.FormatInt(ms, 10), "-1"
	}
	return configs
}

// removedInTarget returns the rights that only the source has, although the target had them when it was the main cluster.
// former is the source's state.
func (d rightsDifference) removedInTarget(former *table) map[string]string {
	removed := maps.Clone(d.onlySource)
	maps.DeleteFunc(removed, func(id, _ string) bool { return !get[bool](former, rightPrefix+id) })
	return removed
}

// warnOfRights names each user and ACL in which the clusters differ.
func (r *Reversal) warnOfRights(ctx context.Context) ([]string, error) {
	d, err := r.compareRights(ctx)
	if err != nil {
		return nil, err
	}
	var removed map[string]string
	err = r.former.state.read(ctx, func(t *table) { removed = d.removedInTarget(t) })
	maps.DeleteFunc(d.onlySource, func(id, _ string) bool { return removed[id] != "" })
	return slices.Concat(
		namingAll("The old main cluster has removed these, and does not get them back. Remove them in the new one too: %s.",
			valuesOf(removed)),
		namingAll("Only the new main cluster has these, and the mirror may add them to the old one: %s.", valuesOf(d.onlySource)),
		namingAll("Only the old main cluster has these, and it keeps them: %s.", valuesOf(d.onlyTarget)),
		namingAll("The passwords of these users were set separately, and each cluster keeps its own: %s.", d.otherPassword),
	), err
}
