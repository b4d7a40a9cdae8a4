package switching

import (
	"cmp"
	"context"
	"math"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/comparing"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// handOverErasures gives the new main cluster the requests that the former mirror has missed.
func (r *Reversal) handOverErasures(ctx context.Context, source, target mirror.Survey, forks map[string][]*comparing.Fork) error {
	for name, partitions := range forks {
		original := target.Described[name]
		if original.Erased == 0 || !isSuccessor(source, target, name) {
			continue
		}
		common := transfer.Offsets{}
		for _, f := range partitions {
			common[f.Original.Log.TopicPartition] = f.At
		}
		commonEnds := func(*client.View) (transfer.Offsets, error) { return common, nil }
		if _, err := copying.CarryErasures(ctx, r.former, original, source.Described[name], commonEnds); err != nil {
			return err
		}
	}
	return nil
}

// erasedSince returns the requests that only the new main cluster has for a topic, as they apply to the old one's records.
// Those that were made after the topic was opened apply to all.
func (r *Reversal) erasedSince(ctx context.Context, successor, replaced private.BackupTopic) (*erasedkeys.Set, error) {
	requests, err := copying.MissingErasures(ctx, r.Link, successor, replaced)
	if err != nil || len(requests) == 0 {
		return nil, err
	}
	var opened mirror.Opening
	read := func(t *mirror.Table) { opened = mirror.Get[mirror.Opening](t, mirror.OpeningPrefix+successor.Name) }
	if err := r.former.State.Read(ctx, read); err != nil {
		return nil, err
	}
	var applying []*erasedkeys.Request
	for _, request := range requests {
		switch {
		case request.Time >= cmp.Or(opened.Time, successor.Mirror.Created):
			applying = append(applying, request.Unbounded())
		case request.TopicID == successor.ID:
			request.Copied = true
			for n := range request.Ends {
				request.Ends[n].Epoch = math.MaxInt32
			}
			applying = append(applying, request)
		}
	}
	return erasedkeys.NewSet(applying...), nil
}
