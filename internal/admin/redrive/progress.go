package redrive

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/share/deadletter"
)

// metadataPrefix begins the metadata of an offset that this package has committed. Any other means that nothing is held.
const metadataPrefix = "redrive1:"

// A stretch is the offsets from from up to, but without, end.
type stretch struct{ from, end int64 }

// A progress says which offsets of one partition of the dead-letter topic a run still has to look at.
type progress struct {
	// open is in ascending order, with gaps between its stretches. The last one has no end, and begins at the committed offset.
	open []stretch
	// pending is a step that may have written some of its records. It is the zero value if there is none.
	pending attempt
}

type attempt struct {
	stretch
	producer int64
	sinceMs  int64
}

// parseProgress reads a committed offset. Its metadata is varints: the four of the attempt, and then the distance and the length
// of each stretch before the offset.
func parseProgress(offset int64, metadata string) (p progress, _ error) {
	text, isOwn := strings.CutPrefix(metadata, metadataPrefix)
	if !isOwn {
		return progress{open: []stretch{{offset, math.MaxInt64}}}, nil
	}
	damaged := fmt.Errorf("the metadata of offset %d is damaged; reset it with quire group reset", offset)
	encoded, err := base64.RawURLEncoding.DecodeString(text)
	var numbers []int64
	for err == nil && len(encoded) > 0 {
		n, size := binary.Uvarint(encoded)
		if size <= 0 || n > math.MaxInt64/4 {
			return p, damaged
		}
		numbers, encoded = append(numbers, int64(n)), encoded[size:]
	}
	if err != nil || len(numbers) < 4 || len(numbers)%2 != 0 {
		return p, damaged
	}
	p.pending = attempt{stretch{numbers[0], numbers[1]}, numbers[2], numbers[3]}
	var end int64
	for pair := range slices.Chunk(numbers[4:], 2) {
		from := end + pair[0]
		if end = from + pair[1]; end >= offset || end > math.MaxInt64/4 {
			return p, damaged
		}
		p.open = append(p.open, stretch{from, end})
	}
	p.open = append(p.open, stretch{offset, math.MaxInt64})
	return p, nil
}

func (p progress) format() (offset int64, metadata string) {
	last := len(p.open) - 1
	if last == 0 && p.pending == (attempt{}) {
		return p.open[last].from, ""
	}
	numbers := []int64{p.pending.from, p.pending.end, p.pending.producer, p.pending.sinceMs}
	var end int64
	for _, s := range p.open[:last] {
		numbers, end = append(numbers, s.from-end, s.end-s.from), s.end
	}
	var encoded []byte
	for _, n := range numbers {
		encoded = binary.AppendUvarint(encoded, uint64(n))
	}
	return p.open[last].from, metadataPrefix + base64.RawURLEncoding.EncodeToString(encoded)
}

// next returns the first open stretch within a wanted one.
func (p progress) next(wanted stretch) (_ stretch, found bool) {
	for _, s := range p.open {
		if s = (stretch{max(s.from, wanted.from), min(s.end, wanted.end)}); s.from < s.end {
			return s, true
		}
	}
	return stretch{}, false
}

// pass takes offsets out of the open ones for good.
func (p *progress) pass(passed stretch) {
	var open []stretch
	for _, s := range p.open {
		before, after := stretch{s.from, min(s.end, passed.from)}, stretch{max(s.from, passed.end), s.end}
		if passed.from >= passed.end {
			before, after = s, stretch{}
		}
		for _, rest := range []stretch{before, after} {
			if rest.from < rest.end {
				open = append(open, rest)
			}
		}
	}
	p.open = open
}

// settle passes the offsets of a step, apart from the held letters. What lies between two of those in a row stays open too, which
// keeps the progress short. letters are in the order of their positions. keeps I1
func (p *progress) settle(step stretch, letters []*letter) {
	from, passing := step.from, len(letters) == 0 // from follows the last held letter
	for _, l := range letters {
		if !l.held {
			passing = true
			continue
		}
		if passing {
			p.pass(stretch{from, l.position})
		}
		from, passing = l.position+1, false
	}
	if passing {
		p.pass(stretch{from, step.end})
	}
	p.pending = attempt{}
}

func (w *walk) readProgress(ctx context.Context) (map[int32]client.CommittedOffset, error) {
	commits, err := w.Admin.CommittedOffsets(ctx, deadletter.ProgressGroup(w.Group))
	byPartition := map[int32]client.CommittedOffset{}
	for _, c := range commits {
		if c.Topic == w.Topic {
			byPartition[c.Partition] = c
		}
	}
	return byPartition, client.Needs(err, "Read on group "+deadletter.ProgressGroup(w.Group))
}

func (w *walk) commit(ctx context.Context, partition client.TopicPartition, p progress) error {
	if !w.sends {
		return nil
	}
	group, committed := deadletter.ProgressGroup(w.Group), client.CommittedOffset{TopicPartition: partition}
	committed.Offset, committed.Metadata = p.format()
	err := client.Retry{}.Do(ctx, func() error {
		err := w.fence.commit(ctx, committed)
		if client.Is(err, kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress) {
			return client.Transient(err)
		}
		return err
	})
	switch {
	case client.Is(err, kerr.OffsetMetadataTooLarge):
		return fmt.Errorf("too many dead letters in %s are left for a later run to remember them: "+
			"remove their cause, or give them up with quire group redrive --skip", partition)
	case err != nil:
		needed := "Read on that group and on topic " + partition.Topic
		return fmt.Errorf("keeping the progress in group %s: %w", group, client.Needs(err, needed))
	}
	return nil
}
