package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/tiered/objectstore"
)

// abandonedAfter is how long an unfinished run must have written nothing before prune removes it. Should it still be running,
// it fails.
const abandonedAfter = 24 * time.Hour

const deletesAtOnce = 8

// started is the content of a run's first object.
type started struct {
	Format int      `json:"format"`
	Pins   []string `json:"pins,omitempty"` // the packs that it inherits
}

// Expired returns the backups that a policy lets go. It keeps the newest last good ones, at least one, and all that are newer
// than those or not older than within. While the newest good backup has a loss, it also keeps the last ones before that. keeps I11
func Expired(all []Summary, last int, within time.Duration, now time.Time) (expired []Summary) {
	good, beforeLoss := 0, ""
	for _, b := range slices.Backward(all) {
		if b.State == Good && good == 0 && b.Loss != nil {
			beforeLoss = b.Loss.Backup
		}
		if b.ID == beforeLoss {
			good = 0
		}
		age := now.Sub(b.Time)
		abandoned := b.State == Unfinished && age > abandonedAfter
		outdated := (b.State == Good || b.State == Damaged) && good >= max(last, 1) && (within == 0 || age > within)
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
	runs, err := s.runs(ctx, 1)
	if err != nil {
		return 0, err
	}
	for _, r := range runs {
		at := slices.IndexFunc(remove, func(b Summary) bool { return b.ID == r.id })
		if at >= 0 && (remove[at].State != Unfinished || !r.finished()) { // it may have finished while somebody was asked
			if err := s.Delete(ctx, runKey(r.id, startedName)); err != nil { // keeps I1
				return 0, err
			}
		}
	}
	// The order matters: the owner of a listed pack has written its started object before. And if the first listing of the runs
	// misses both a new run and the parent that another prune removes meanwhile, the second has the new run. keeps I3
	packs, err := s.packs(ctx)
	if err != nil {
		return 0, err
	}
	if runs, err = s.runs(ctx, 2); err != nil {
		return 0, err
	}
	var garbage []objectstore.Object
	running := map[string]bool{}
	for _, r := range runs {
		needed, err := s.needs(ctx, r)
		if err != nil {
			return 0, fmt.Errorf("no data was deleted, because it is not known what backup %s needs: %w", r.id, err)
		}
		for _, name := range needed {
			delete(packs, name)
		}
		running[r.id] = r.unfinished()
	}
	// A listing is not atomic, and can miss the started object of a run that began during it. A later one cannot.
	again, err := s.runs(ctx, 1)
	if err != nil {
		return 0, err
	}
	for _, r := range again {
		if at := slices.IndexFunc(runs, func(seen *run) bool { return seen.id == r.id }); at >= 0 && !runs[at].has(startedName) && !r.has(startedName) {
			for _, o := range r.objects {
				garbage = append(garbage, o)
			}
		}
	}
	for name, o := range packs {
		if !running[packOwner(name)] {
			garbage = append(garbage, o)
		}
	}
	deletes, ctx := errgroup.WithContext(ctx)
	deletes.SetLimit(deletesAtOnce)
	for _, o := range garbage {
		freed += o.Size
		deletes.Go(func() error { return s.Delete(ctx, o.Key) })
	}
	return freed, deletes.Wait()
}

// needs returns the packs that a run names or pins.
func (s Store) needs(ctx context.Context, r *run) (packs []string, _ error) {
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
	if err = errors.Join(err, json.Unmarshal(content, &start)); start.Format > FormatVersion {
		return nil, errNewer
	} else if err != nil { // it is being written, so the run has yet to check its parent; or the run died writing it
		return nil, nil
	}
	return start.Pins, nil
}
