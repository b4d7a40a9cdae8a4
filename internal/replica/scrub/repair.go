package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// Kinds of the events that a Scrubber reports. The log itself reports the damage, as storage.EventCorrupt.
const (
	EventRepaired     storage.EventKind = "repaired"
	EventRepairFailed storage.EventKind = "repair-failed"
)

// A repair is a damaged segment. Only RunRepairs changes it.
type repair struct {
	partition *replica.Partition
	segment   *storage.Segment
	schedule
}

func (s *Scrubber) report(r *repair, kind storage.EventKind, cause string) {
	s.o.Events(storage.Event{Partition: r.partition.TopicPartition(), Kind: kind, Offset: r.segment.BaseOffset(), Cause: cause})
}

// pending lists the repairs, those of a partition by offset.
func (s *Scrubber) pending() []*repair {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.damaged), func(a, b *repair) int {
		return cmp.Compare(a.segment.BaseOffset(), b.segment.BaseOffset())
	})
}

// collectDamage makes the repairs those of the segments that are damaged now.
func (s *Scrubber) collectDamage() {
	now := map[*storage.Segment]*repair{}
	partitions := s.o.Replicas.Damaged()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range partitions {
		for i, segment := range p.Log().LogSegments() {
			standsForLog := i == 0 && p.Outdated()
			if (!segment.Damaged() && !standsForLog) || segment.Gone() {
				continue
			}
			if now[segment] = s.damaged[segment]; now[segment] == nil {
				now[segment] = &repair{partition: p, segment: segment, schedule: schedule{found: time.Now()}}
				s.found.Add(1)
			}
		}
	}
	s.damaged = now
}

// RunRepairs repairs the damaged segments until ctx ends, whoever has found them. It sleeps while there are none.
func (s *Scrubber) RunRepairs(ctx context.Context) {
	for {
		s.collectDamage()
		var retry <-chan time.Time
		for _, r := range s.pending() {
			retry = time.After(tick / 4)
			if s.attempt(ctx, r) {
				s.collectDamage()
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-retry:
		case <-s.o.Replicas.DamageFound():
		}
	}
}

// attempt repairs a segment if that is due, and reports whether it did. keeps I3
func (s *Scrubber) attempt(ctx context.Context, r *repair) bool {
	meta := r.partition.Metadata()
	awaitsElection := meta.Leader < 0 && len(meta.Replicas) == 1 // only its leader can salvage it
	if r.segment.Gone() || awaitsElection || !r.isDue(time.Now(), meta.ISREpoch()) {
		return false
	}
	outcome, err := s.repair(ctx, r, meta)
	if err == nil {
		s.repaired.Add(1)
		s.report(r, EventRepaired, r.segment.FileName()+": "+outcome)
		return true
	}
	if r.pause == 0 && ctx.Err() == nil {
		s.report(r, EventRepairFailed, strings.ReplaceAll(err.Error(), "\n", "; ")+"; the repair is retried")
	}
	r.failed(time.Now(), meta.ISREpoch())
	return false
}

// repair tries the ways to repair a segment, from the one that changes least. keeps I1
func (s *Scrubber) repair(ctx context.Context, r *repair, meta *metadata.Partition) (outcome string, _ error) {
	log, base := r.partition.Log(), r.segment.BaseOffset()
	sources := s.sources(r.partition, meta)
	leads, compacted := meta.Leader == s.o.NodeID, log.Config().Compact
	follows := !leads && meta.Leader >= 0
	salvages := leads && (len(sources) == 0 || (len(meta.ISR) == 1 && !time.Now().Before(r.salvageAt())))
	if cause := whyNoPatch(ctx, r, sources); cause != nil {
		switch {
		case follows:
			return s.copyAgain(ctx, r.partition, meta, cause)
		case salvages && cause == errUnproven:
			return s.acceptUnproven(ctx, r, sources)
		}
		return "", cause
	}
	var failures []error
	for _, source := range sources {
		outcome = "written again: nothing had to be copied"
		err := Repair(ctx, log, base, func(ctx context.Context, from storage.Offset) ([]byte, error) {
			outcome = "copied the damaged batches from " + source.Name
			return source.Fetch(ctx, from)
		})
		if err == nil {
			return outcome, nil
		}
		failures = append(failures, fmt.Errorf("%s: %w", source.Name, err))
	}

	var err error
	switch {
	case salvages:
		outcome, err = s.salvage(ctx, r, sources)
	case !follows:
		return "", errors.Join(failures...)
	case compacted: // batches from another stage of compaction could bring back a deleted key
		outcome, err = s.copyAgain(ctx, r.partition, meta, errNoSameBatches)
	default:
		outcome = "copied the damaged batches from several replicas"
		err = Salvage(ctx, log, base, sources, func(LostRange) error { return errLeaderDecides })
		if errors.Is(err, errReplicaDiffers) { // this log's epochs are wrong too
			outcome, err = s.copyAgain(ctx, r.partition, meta, errNoSameBatches)
		}
	}
	if err != nil {
		return "", errors.Join(append(failures, err)...)
	}
	return outcome, nil
}

var (
	errLeaderDecides = errors.New("no replica has some of the records, and only the leader gives them up")
	errNoSameBatches = errors.New("no replica has the same batches")
	errUnproven      = errors.New("nothing shows that the file is the one that the log had")
	errOutdated      = errors.New("the log ends before tombstones that have expired")
)

// whyNoPatch returns why the valid batches of a segment cannot be kept, or nil.
func whyNoPatch(ctx context.Context, r *repair, sources []Source) error {
	file, err := r.segment.Open()
	if err == nil {
		file.Close()
	}
	switch {
	case errors.Is(err, fs.ErrPermission): // a patch reports any other error
		return err
	case r.partition.Outdated():
		return errOutdated
	case r.segment.Unproven():
		return errUnproven
	}
	if foreign, _ := isForeign(ctx, r.partition.Log(), r.segment, sources, 1); foreign {
		return errForeign
	}
	return nil
}

// acceptUnproven has a leader keep an unproven segment if no replica has a better one, and records a possible loss. keeps I7
func (s *Scrubber) acceptUnproven(ctx context.Context, r *repair, sources []Source) (outcome string, _ error) {
	log := r.partition.Log()
	view, err := log.View()
	if err = cmp.Or(err, checkNoBetterCopy(ctx, log, r.segment, sources), r.partition.CheckCurrentLeader(-1)); err != nil {
		return "", err
	}
	var end storage.Offset
	for _, later := range view.Segments { // so that all its unproven segments report one loss
		if later.Unproven() {
			_, end = view.Extent(later)
		}
	}
	if err := r.partition.ReportLoss(s.describeLoss(r, LostRange{log.StartOffset(), end, LossUnproven})); err != nil {
		return "", err
	}
	_, err = s.salvage(ctx, r, sources)
	return "kept as it is, because no replica has a better copy", err
}

// salvage repairs the leader's segment with whatever is left anywhere, and records the rest as lost. keeps I7
func (s *Scrubber) salvage(ctx context.Context, r *repair, sources []Source) (outcome string, _ error) {
	outcome = "written again from the batches that are left; nothing is lost"
	err := Salvage(ctx, r.partition.Log(), r.segment.BaseOffset(), sources, func(l LostRange) error {
		if err := r.partition.CheckCurrentLeader(-1); err != nil {
			return err
		}
		outcome = fmt.Sprintf("written again, but no replica has the offsets %d to %d as they were", l.From, l.To-1)
		return r.partition.ReportLoss(s.describeLoss(r, l))
	})
	if err != nil {
		return "", err
	}
	s.permitGaps(ctx, r)
	return outcome, nil
}

// permitGaps has the metadata permit the gaps that a salvage has left. If that fails, the next scan finds them again.
func (s *Scrubber) permitGaps(ctx context.Context, r *repair) {
	log := r.partition.Log()
	view, err := log.View()
	if err == nil {
		_, end := view.Extent(r.segment)
		err = r.partition.PermitGaps(ctx, end)
	}
	if err != nil {
		s.o.Log.Warn("cannot record that a salvaged log has gaps", "partition", log.Partition().String(), "error", err)
	}
}

func (s *Scrubber) describeLoss(r *repair, l LostRange) metadata.Loss {
	loss := metadata.Loss{From: l.From, To: l.To, Cause: metadata.LossCorruption, Certain: l.Kind != LossMixed && l.Kind != LossUnproven}
	copies := "no other replica has these records"
	switch l.Kind {
	case LossMissing:
		loss.Cause = metadata.LossGap
	case LossUnproven:
		copies = "no replica can show that its files are complete and current"
	case LossMixed:
		copies = "these records were copied from replicas that are damaged too and have compacted them differently"
	}
	loss.Detail = fmt.Sprintf("%s on broker %d was damaged, and %s", r.segment.FileName(), s.o.NodeID, copies)
	if r.partition.Log().Config().Compact {
		loss.Detail += "; a key that was deleted or overwritten may have an earlier value again"
	}
	return loss
}

// copyAgain has a follower replace its log by its leader's, once that has been read to its end without a fault. keeps I8
func (s *Scrubber) copyAgain(ctx context.Context, p *replica.Partition, meta *metadata.Partition, cause error) (outcome string, _ error) {
	if meta.KnownComplete(s.o.NodeID) {
		return "", errors.New("the replica has not left the ISR yet")
	}
	log := p.Log()
	leader := s.brokerSource(p, meta, meta.Leader)
	if err := readToEnd(ctx, leader.Fetch, log.LocalStartOffset(), log.EndOffset()); err != nil {
		return "", fmt.Errorf("the log of the leader, broker %d, is not known to be whole: %w", meta.Leader, err)
	}
	return fmt.Sprintf("%v, so the whole log is copied again from broker %d", cause, meta.Leader), p.CopyAgain(meta.LeaderEpoch)
}
