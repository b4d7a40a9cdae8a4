package copying

import (
	"cmp"
	"context"
	"slices"

	"github.com/quire-log/quire/internal/mirror/comparing"
)

// confirm compares the last batch of each stream that needs it with the source. It runs after the fetch, so it covers what was fetched.
func (f *fetcher) confirm(ctx context.Context, all []*fetched) {
	var unconfirmed []*fetched
	f.locked(func() {
		for _, got := range all {
			switch s := got.s; {
			case s.closed || s.confirmedIn == f.generation:
			case s.confirmedIn > 0 && len(got.batches) == 0 && got.start <= s.p.sourceStart: // the copy does not change
			case s.end <= max(got.start, s.to.Start): // the logs have no offset in common
				got.confirmed = true
			default:
				unconfirmed = append(unconfirmed, got)
			}
		}
	})
	for some := range slices.Chunk(unconfirmed, comparing.DigestsAtOnce) {
		var originals, copies []*comparing.Probe
		for _, got := range some {
			originals = append(originals, &comparing.Probe{Log: got.s.from, Offset: got.s.end - 1})
			copies = append(copies, f.probeOfCopy(got.s))
		}
		comparing.RunProbes(ctx, f.Link, f.Source, originals)
		comparing.RunProbes(ctx, f.Link, f.Target, copies)
		f.locked(func() {
			for i, got := range some {
				f.applyEvidence(got, originals[i], copies[i])
			}
		})
	}
}

func (f *fetcher) probeOfCopy(s *stream) *comparing.Probe {
	f.mu.Lock()
	p, unwritten := &comparing.Probe{Log: s.to.Log, Offset: s.end - 1}, s.last
	f.mu.Unlock()
	if unwritten != nil {
		p.Digest, p.Err = comparing.DigestOf(unwritten)
		p.Done = true
	}
	return p
}

// applyEvidence confirms or closes a stream. mu is held.
func (f *fetcher) applyEvidence(got *fetched, original, copied *comparing.Probe) {
	v := comparing.Judge(original.Digest, copied.Digest)
	switch err := cmp.Or(original.Err, copied.Err); {
	case err != nil:
		f.closeStream(got.s, err)
	case v == comparing.OtherLog:
		f.diverge(got.s, "the source has another record at offset %d, so it was truncated or recreated", original.Offset)
	default:
		got.confirmed = true
		got.gap = got.gap || v == comparing.NoEvidence
	}
}
