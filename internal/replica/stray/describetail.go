package stray

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// DescribeTail returns the truncation whose records a directory has. It has the id under which its broker would report it.
// If the directory's own description is missing or damaged, its segments give one.
func DescribeTail(ctx context.Context, img *metadata.Image, dir logdir.Leftover) (metadata.Loss, error) {
	text, err := dir.Description()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return metadata.Loss{}, err
	}
	var l metadata.Loss
	if json.Unmarshal(text, &l) == nil && l.TopicID == dir.TopicID.String() && l.Partition == dir.Partition.Partition {
		return l, nil
	}
	return deriveDescription(ctx, img, dir)
}

func deriveDescription(ctx context.Context, img *metadata.Image, dir logdir.Leftover) (metadata.Loss, error) {
	l := metadata.Loss{
		Topic: dir.Partition.Topic, TopicID: dir.TopicID.String(), Partition: dir.Partition.Partition, From: metadata.UnknownOffset,
		To: metadata.UnknownOffset, Cause: metadata.LossTruncation, Detail: "the leader was elected without them",
	}
	if t := img.TopicByID(dir.TopicID); t != nil { // the directory's name shortens a long one
		l.Topic = t.Name
	}
	segments, err := readSegments(ctx, dir.Dir)
	if err != nil {
		return l, err
	}
	for _, s := range segments {
		if base, _, ok := logfile.ParseName(s.name); ok && l.From < 0 {
			l.From = base
		}
		if s.last != nil {
			l.To, l.Epoch, l.TimeMs = s.last.LastOffset()+1, epochOf(s.last), s.newest
		}
	}
	if election, found := img.ElectionLoss(l.TopicID, l.Partition, l.Epoch, l.To); found {
		l.Election = election.Epoch
	}
	return l, nil
}
