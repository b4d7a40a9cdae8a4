package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/tiered/objectstore"
)

// abandonedAfter is how long an unfinished run must have written nothing before prune removes it.
// If the run is still alive then, it fails when it finishes.
const abandonedAfter = 24 * time.Hour

const deletesAtOnce = 8

// started is the content of a run's first object.
type started struct {
	Format int      `json:"format"`
	Pins   []string `json:"pins,omitempty"` // the packs that the run inherits, which prune must keep
}

// Expired returns the backups that a retention policy removes. The policy keeps the newest good backups: as many as last, and at
// least one. It also keeps all backups that are newer than those, or not older than within. While the newest good backup has MissingTopics,
// the policy keeps the same number of backups from before the loss. keeps I11
func Expired(all []Summary, last int, within time.Duration, now time.Time) (expired []Summary) {
	good := 0 // the newer good backups that are kept
	beforeLoss := ""
	for _, b := range slices.Backward(all) {
		if b.State == Good && good == 0 && b.Loss != nil {
			beforeLoss = b.Loss.Backup
		}
		if b.ID == beforeLoss {
			good = 0
		}
		age := now.Sub(b.Time)
		abandoned := b.State == Unfinished && age > abandonedAfter
		finished := b.State == Good || b.State == Damaged
		enoughNewer := good >= max(last, 1)
		oldEnough := within == 0 || age > within
		outdated := finished && enoughNewer && oldEnough
		switch {
		case abandoned || outdated:
			expired = append(expired, b)
		case b.State == Good:
			good++
		}
	}
	slices.Reverse(expired)
	return expired
}

// Prune removes backups, and then every pack that no backup or running backup needs. It returns the bytes that it freed.
// It can be repeated after a failure.
func (s Store) Prune(ctx context.Context, remove []Summary) (freed int64, err error) {
	if err := s.invalidate(ctx, remove); err != nil {
		return 0, err
	}
	garbage, err := s.findGarbage(ctx)
	if err != nil {
		return 0, err
	}
	deletes, ctx := errgroup.WithContext(ctx)
	deletes.SetLimit(deletesAtOnce)
	for _, o := range garbage {
		freed += o.Size
		deletes.Go(func() error { return s.Delete(ctx, o.Key) })
	}
	return freed, deletes.Wait()
}

// invalidate deletes the "started" objects of backups, which makes all their other objects garbage. keeps I1
func (s Store) invalidate(ctx context.Context, remove []Summary) error {
	runs, err := s.runs(ctx, 1)
	if err != nil {
		return err
	}
	for _, r := range runs {
		at := slices.IndexFunc(remove, func(b Summary) bool { return b.ID == r.id })
		if at < 0 {
			continue
		}
		finishedMeanwhile := remove[at].State == Unfinished && r.finished() // for example, while the user was asked to confirm
		if finishedMeanwhile {
			continue
		}
		if err := s.Delete(ctx, runKey(r.id, startedName)); err != nil {
			return err
		}
	}
	return nil
}

// findGarbage returns the objects of runs without a "started" object, and the packs that no other run needs. keeps I3
func (s Store) findGarbage(ctx context.Context) (garbage []objectstore.Object, _ error) {
	// The packs are listed before the runs, because a run writes its "started" object before its first pack. The runs are listed
	// twice: one listing can miss both a new run and its parent, which another prune removes meanwhile. The second has the new run.
	packs, err := s.packs(ctx)
	if err != nil {
		return nil, err
	}
	runs, err := s.runs(ctx, 2)
	if err != nil {
		return nil, err
	}
	running := map[string]bool{}
	for _, r := range runs {
		needed, err := s.neededPacks(ctx, r)
		if err != nil {
			return nil, fmt.Errorf("no data was deleted, because it is not known what backup %s needs: %w", r.id, err)
		}
		for _, name := range needed {
			delete(packs, name)
		}
		running[r.id] = r.unfinished()
	}
	// A listing is not atomic, and can miss the "started" object of a run that began during it. A later listing cannot.
	again, err := s.runs(ctx, 1)
	if err != nil {
		return nil, err
	}
	for _, r := range again {
		at := slices.IndexFunc(runs, func(seen *run) bool { return seen.id == r.id })
		invalidInBothListings := at >= 0 && !runs[at].has(startedName) && !r.has(startedName)
		if invalidInBothListings {
			garbage = slices.AppendSeq(garbage, maps.Values(r.objects))
		}
	}
	for name, o := range packs {
		if !running[packOwner(name)] {
			garbage = append(garbage, o)
		}
	}
	return garbage, nil
}

// neededPacks returns the packs that a finished run's manifest names, or that an unfinished run pins.
func (s Store) neededPacks(ctx context.Context, r *run) (packs []string, _ error) {
	if r.finished() {
		m, err := s.manifest(ctx, r, manifestName)
		if err != nil {
			return nil, err
		}
		for _, p := range m.Packs {
			packs = append(packs, p.Name)
		}
		return packs, nil
	}
	if !r.unfinished() {
		return nil, nil
	}
	content, err := s.object(ctx, r, startedName)
	if err != nil && !objectstore.Damaged(err) {
		return nil, err
	}
	var start started
	err = errors.Join(err, json.Unmarshal(content, &start))
	if start.Format > FormatVersion {
		return nil, errNewer
	}
	if err != nil {
		// The object is incomplete. Either the run is still writing it, and will check its parent afterwards, or the run has died.
		return nil, nil
	}
	return start.Pins, nil
}
