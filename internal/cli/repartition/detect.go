package repartition

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record/partitioner"
)

// sampleOffsets are read at each end of each partition.
const sampleOffsets = 200

// A sample is what the ends of the source's partitions say about its producers.
type sample struct {
	oldest, newest partitioner.Fit
	codecs         [5]int // records by compression type
}

func (j *job) sample(ctx context.Context) (*sample, error) {
	starts, err := j.offsets(ctx, j.source, client.LogStart)
	if err != nil {
		return nil, err
	}
	ends, err := j.offsets(ctx, j.source, client.LastStable)
	if err != nil {
		return nil, err
	}
	s := &sample{}
	for _, f := range []*partitioner.Fit{&s.newest, &s.oldest} {
		for p := range ends {
			part := span{topic: j.source, partition: p, from: max(starts[p], ends[p]-sampleOffsets), to: ends[p]}
			if f == &s.oldest {
				part.from, part.to = starts[p], min(part.from, starts[p]+sampleOffsets)
			}
			err := j.scan(ctx, part, func(r *kgo.Record) error {
				s.codecs[min(int(r.Attrs.CompressionType()), len(s.codecs)-1)]++
				f.Add(r.Key, p, len(ends))
				return nil
			})
			if err != nil {
				return nil, err
			}
		}
	}
	return s, nil
}

// codec is the one that most records have, so that the target is about as large as the source and its consumers can read it.
func (s *sample) codec() kgo.CompressionCodec {
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
	return codecs[slices.Index(s.codecs[:], slices.Max(s.codecs[:]))]
}

const mergeAdvice = "A key may have records in several partitions, as after a partition increase or with mixed or custom partitioners, " +
	"and only timestamps can order those. To accept that, name the partitioner that the producers will use with --partitioner, and add --merge-by-time"

// choose returns the name of the producers' partitioner, or "" if the sample has no keys. named may be "".
func (s *sample) choose(named string, mergeByTime bool) (string, error) {
	keys := s.oldest.Keys + s.newest.Keys
	var fitting, shares []string
	for _, p := range partitioner.All {
		misses := s.oldest.Misses(p) + s.newest.Misses(p)
		shares = append(shares, fmt.Sprintf("%s %d", p.Name, keys-misses))
		fitsNewest := s.newest.Misses(p) == 0
		if misses == 0 || (mergeByTime && fitsNewest) {
			fitting = append(fitting, p.Name)
		}
	}
	counted := fmt.Sprintf("of %d sampled records with a key, these are where each would put them: %s", keys, strings.Join(shares, ", "))
	switch {
	case named != "" && (mergeByTime || slices.Contains(fitting, named)), keys == 0:
		return named, nil
	case named != "":
		return "", fmt.Errorf("the partitioner %s does not fit; %s.\n%s", named, counted, mergeAdvice)
	case len(fitting) == 0:
		return "", fmt.Errorf("no partitioner fits; %s.\n%s", counted, mergeAdvice)
	case len(fitting) > 1:
		return "", fmt.Errorf("the records fit several partitioners: %s. Name that of the producers with --partitioner", strings.Join(fitting, ", "))
	}
	return fitting[0], nil
}
