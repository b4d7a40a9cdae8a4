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
	// FollowsRetention means that the retention in Configs is from a mirror's --retention, and so not the topic's own.
	FollowsRetention bool `json:"follows_retention,omitempty"`
	// KeepsRecords means that the successor deletes records earlier, so that its log start offset is not copied.
	KeepsRecords bool `json:"keeps_records,omitempty"`
}

var retentionKeys = []string{"retention.ms", "retention.bytes"}

// homeOf returns the zero value unless a topic was turned around to follow the one with that id.
func homeOf(t *table, name, sourceID string) home {
	if h := get[home](t, homePrefix+name); h.Successor == sourceID {
		return h
	}
	return home{}
}

// keepUnchanged gives a copy its own value for each config that the successor has not changed since it was opened.
func (h home) keepUnchanged(configs map[string]string, successor transfer.TopicConfigs) {
	if h.Successor == "" {
		return
	}
	for _, key := range sorted(slices.Collect(maps.Keys(configs)), slices.Collect(maps.Keys(h.Configs))) {
		was, wasSet := h.Opened[key]
		is, isSet := successor.Defining[key]
		changed := is != was || isSet != wasSet
		if changed || !isCopied(key) || (h.FollowsRetention && slices.Contains(retentionKeys, key)) {
			continue
		}
		delete(configs, key)
		if own, set := h.Configs[key]; set {
			configs[key] = own
		}
	}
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
			homes[name] = r.newHome(source, target, name, own[name], opened)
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
	})
}

func (r *Reversal) newHome(source, target survey, name string, own transfer.TopicConfigs, opened map[string]string) home {
	h := home{
		Successor: idText(source.described[name].ID), Configs: own.Own, Opened: opened, FollowsRetention: r.hadRetention,
	}
	if t := target.Topics[name]; t != nil {
		h.Replicas = replicationFactor(t)
	}
	maps.DeleteFunc(h.Configs, func(key, _ string) bool { return strings.HasSuffix(key, ".throttled.replicas") }) // they name replicas
	deletesEarlier := func(key string) bool { return transfer.Stricter(key, opened, own.Defining) }
	h.KeepsRecords = !r.hadRetention && (slices.ContainsFunc(retentionKeys, deletesEarlier) || deletesEarlier("cleanup.policy"))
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
		naming("The old main cluster has removed these, and does not get them back. Remove them in the new one too: %s.", valuesOf(removed)),
		naming("Only the new main cluster has these, and the mirror may add them to the old one: %s.", valuesOf(d.onlySource)),
		naming("Only the old main cluster has these, and it keeps them: %s.", valuesOf(d.onlyTarget)),
		naming("The passwords of these users were set separately, and each cluster keeps its own: %s.", d.otherPassword),
	), err
}
