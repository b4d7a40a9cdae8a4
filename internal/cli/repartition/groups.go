package repartition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A group has offsets in the source.
type group struct {
	name          string
	share, active bool
	read          []int64 // by source partition; 0 without an offset

	offsets       []int64 // by target partition
	unread, again int64   // records from there on that it has not read, and that it has
}

func sameOffsets(a, b *group) bool { return a.name == b.name && slices.Equal(a.read, b.read) }

func activeError(name string) error {
	return fmt.Errorf("group %q has members: stop them, or leave it out with --skip-group", name)
}

// groups returns those with an offset in the source, in order.
func (j *job) groups(ctx context.Context) (groups []*group, _ error) {
	var listed kadm.ListedGroups
	err := j.retry(ctx, "listing the groups", func(ctx context.Context) (err error) {
		listed, err = j.admin.ListGroups(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		if slices.Contains(j.SkipGroups, name) {
			continue
		}
		l := listed[name]
		g := &group{name: name, share: l.ProtocolType == "share", active: !slices.Contains([]string{"", "Empty", "Dead"}, l.State)}
		if err := j.retry(ctx, fmt.Sprintf("reading the offsets of group %q", name), func(ctx context.Context) error { return j.fetchOffsets(ctx, g) }); err != nil {
			return nil, err
		} else if g.read != nil {
			groups = append(groups, g)
		}
	}
	return groups, nil
}

func (j *job) fetchOffsets(ctx context.Context, g *group) error {
	note := func(partition int32, offset int64) {
		if offset >= 0 && partition >= 0 && int(partition) < j.state.SourcePartitions {
			if g.read == nil {
				g.read = make([]int64, j.state.SourcePartitions)
			}
			g.read[partition] = offset
		}
	}
	if !g.share {
		offsets, err := j.admin.FetchOffsets(kadm.RequireStable(ctx), g.name)
		for partition, o := range offsets[j.Source] {
			note(partition, o.At)
			err = cmp.Or(err, o.Err)
		}
		if errors.Is(err, kerr.GroupIDNotFound) {
			return nil
		}
		return err
	}
	resp, err := (&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: g.name}}}).RequestWith(ctx, j.client)
	if err != nil {
		return err
	}
	for _, said := range resp.Groups {
		err = cmp.Or(err, kerr.ErrorForCode(said.ErrorCode))
		for _, t := range said.Topics {
			for _, p := range t.Partitions {
				if t.Topic == j.Source {
					note(p.Partition, p.StartOffset)
					err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
				}
			}
		}
	}
	return err
}

// translate gives each group the offset of its first unread record in each target partition, or else the end. keeps I5
func (j *job) translate(ctx context.Context, groups []*group, ends []int64) error {
	if len(groups) == 0 {
		return nil
	}
	for _, g := range groups {
		g.offsets = slices.Clone(ends)
	}
	journalEnds, err := j.offsets(ctx, j.journal, stableEnd)
	if err != nil {
		return err
	}
	var seen int64
	err = j.scan(ctx, span{topic: j.journal, partition: originPartition, to: journalEnds[originPartition]}, func(r *kgo.Record) error {
		origins, err := decodeOrigins(r.Value, j.state.SourcePartitions, j.state.Partitions)
		if err != nil {
			return j.hopeless("topic %s is damaged at offset %d: %v", j.journal.name, r.Offset, err)
		}
		origins = origins[:min(int64(len(origins)), j.state.Copied-seen)] // a dry run may see more than it has read of the state
		seen += int64(len(origins))
		for _, g := range groups {
			for _, o := range origins {
				if o.sourceOffset >= g.read[o.source] {
					g.offsets[o.target] = min(g.offsets[o.target], o.targetOffset)
					g.unread++
				} else if o.targetOffset > g.offsets[o.target] {
					g.again++
				}
			}
		}
		return nil
	})
	if err == nil && seen != j.state.Copied {
		err = fmt.Errorf("topic %s has the origins of %d records instead of %d: run the command again", j.journal.name, seen, j.state.Copied)
	}
	return err
}

func (j *job) setOffsets(ctx context.Context, g *group) error {
	offsets := kadm.Offsets{}
	for p, at := range g.offsets {
		offsets.AddOffset(j.Target, int32(p), at, -1)
	}
	err := j.retry(ctx, fmt.Sprintf("setting the offsets of group %q", g.name), func(ctx context.Context) error {
		if !g.share {
			return j.admin.CommitAllOffsets(ctx, g.name, offsets)
		}
		results, err := j.admin.AlterShareGroupOffsets(ctx, g.name, offsets)
		return cmp.Or(err, results.Error())
	})
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.RebalanceInProgress) || errors.Is(err, kerr.NonEmptyGroup) {
		return activeError(g.name)
	}
	return err
}
