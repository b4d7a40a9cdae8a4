package httprecords

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/writer"
)

const (
	// A page ends after pageBytes, or when its records were searched for pageTime.
	pageBytes, pageTime = 1 << 20, time.Second
	// fetchTime bounds the wait for one partition, as for its remote storage.
	fetchTime = 5 * time.Second
)

// A reader finds the records after a cursor. keeps I3
type reader struct {
	caller
	topic string
	selection
	asEvents bool
}

// A page is some records, as they are sent.
type page struct {
	text    bytes.Buffer
	records int64
	cursor  cursor // after them
	more    bool   // the topic may have further records now
	// failure is why some partition could not be read. The records are right all the same.
	failure *failure
}

var errPageFull = errors.New("the page is full")

// next reads at most count records. The topic's ends are at least as new as a time.
func (r *reader) next(ctx context.Context, from cursor, count int64, since time.Time) *page {
	p := &page{cursor: from.clone()}
	img := r.server.o.Image.Load()
	t := img.TopicByID(from.topic)
	if err := p.cursor.follow(img, t); err != nil {
		p.failure = failureOf(err)
		return p
	}
	behind := r.findBehind(ctx, img, t, p, since)
	if len(behind) == 0 {
		return p
	}
	if err := r.server.reads.Acquire(ctx, 1); err != nil {
		p.fail(err)
		return p
	}
	defer r.server.reads.Release(1)
	l := &logs.Reader{Admin: r.admin(), Committed: true}
	end := time.Now().Add(pageTime)
	// Each partition gets one fetch in turn. Any may be the first, so that none waits for the backlog of another.
	for turn := rand.IntN(len(behind)); len(behind) > 0 && time.Now().Before(end); turn++ {
		turn %= len(behind)
		s := behind[turn]
		advanced, err := r.fetch(ctx, l, p, s, count)
		if errors.Is(err, errPageFull) {
			break
		} else if err != nil {
			p.fail(err)
		}
		if !advanced || err != nil || s.place.offset >= s.end {
			p.more = p.more || s.place.offset < s.end
			behind = slices.Delete(behind, turn, turn+1)
		}
	}
	p.more = p.more || len(behind) > 0
	if now := r.server.o.Image.Load(); now.TopicByID(from.topic) == nil { // the fetches go by the topic's name
		return &page{cursor: from, failure: errRecreated}
	}
	return p
}

// fail keeps the failure that a reader must act on.
func (p *page) fail(err error) {
	if f := failureOf(err); p.failure == nil || (p.failure.mayPass() && !f.mayPass()) {
		p.failure = f
	}
	p.more = true
}

var errRecreated = failf(http.StatusGone, "the cursor is of another topic, or of one that was deleted: begin again without it")

// follow adds the partitions that the topic has gained.
func (c *cursor) follow(img *metadata.Image, t *metadata.Topic) error {
	unknown := t == nil || int(c.places[len(c.places)-1].partition) >= len(t.Partitions)
	switch {
	case unknown && img.Offset() < c.seen && t != nil:
		return failf(http.StatusServiceUnavailable, "this broker is behind with its metadata")
	case unknown:
		return errRecreated
	case c.all && len(t.Partitions) > cursorPartitionsMax:
		return errTooManyPartitions
	}
	for n := len(c.places); c.all && n < len(t.Partitions); n++ {
		c.places = append(c.places, place{partition: int32(n)})
	}
	c.seen = max(c.seen, img.Offset())
	return nil
}

var errTooManyPartitions = badRequest("one reader takes at most %d partitions: choose some with partition=N,M", cursorPartitionsMax)

// A stretch is the unread records of a partition.
type stretch struct {
	place *place
	end   int64
}

func (r *reader) findBehind(ctx context.Context, img *metadata.Image, t *metadata.Topic, p *page, since time.Time) (behind []stretch) {
	ends := r.server.ends.of(ctx, &r.caller, t, since)
	isBeyond := func(at place) bool { return ends.errs[at.partition] == nil && at.offset > ends.offsets[at.partition] }
	if slices.ContainsFunc(p.cursor.places, isBeyond) { // another broker may have given the cursor since the leaders were asked
		ends = r.server.ends.of(ctx, &r.caller, t, time.Now())
	}
	for i, at := range p.cursor.places {
		switch end := ends.offsets[at.partition]; {
		case ends.errs[at.partition] != nil:
			p.fail(failureOf(ends.errs[at.partition]).at("partition %d cannot be read", at.partition))
		case at.offset < end:
			behind = append(behind, stretch{&p.cursor.places[i], end})
		case at.offset > end && img.Offset() >= p.cursor.seen:
			p.fail(failf(http.StatusGone, "partition %d ends at offset %d, before the cursor's %d, so it has lost records: "+
				"begin again with from=TIME", at.partition, end, at.offset))
		}
	}
	return behind
}

// fetch adds the records of one fetch to a page.
func (r *reader) fetch(ctx context.Context, l *logs.Reader, p *page, s stretch, count int64) (advanced bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTime)
	defer cancel()
	at, first := s.place, s.place.offset
	span := logs.Span{TopicPartition: client.TopicPartition{Topic: r.topic, Partition: at.partition}, From: first, End: s.end}
	next, err := l.Read(ctx, span, func(stored logs.Record) error {
		switch {
		case p.records == count || p.text.Len() >= pageBytes:
			return errPageFull
		case stored.Outcome == logs.Undecided: // a new leader is not that far yet
			return failf(http.StatusServiceUnavailable, "partition %d has a new leader", at.partition)
		case stored.Outcome == logs.Aborted:
			return nil
		}
		record := writer.FromStored(stored.Record)
		record.Topic, record.Partition = r.topic, at.partition
		return r.add(ctx, p, at, record)
	})
	if client.Is(err, kerr.OffsetOutOfRange) {
		return false, r.explainRange(ctx, l, span)
	}
	if err == nil {
		at.offset = max(at.offset, next)
	}
	return at.offset > first, err
}

func (r *reader) explainRange(ctx context.Context, l *logs.Reader, s logs.Span) error {
	start, err := l.Bound(ctx, s.TopicPartition, client.LogStart)
	if err != nil || start <= s.From {
		return cmp.Or(err, error(failf(http.StatusServiceUnavailable, "partition %d has a new leader", s.Partition)))
	}
	return failf(http.StatusGone, "offsets %d to %d of partition %d were deleted before they were read: begin again with from=TIME or "+
		"from=start", s.From, start-1, s.Partition)
}

// add moves the cursor past a record, and adds that to the page if it is selected.
func (r *reader) add(ctx context.Context, p *page, at *place, record *kgo.Record) error {
	line, selected, err := r.lineOf(ctx, record, p.cursor.since)
	if err != nil {
		return err
	}
	if at.offset = record.Offset + 1; !selected {
		return nil
	}
	p.records++
	if r.asEvents {
		p.text.Write(append(p.cursor.appendTo(append(p.text.AvailableBuffer(), "id: "...)), "\ndata: "...))
	}
	encoder := json.NewEncoder(&p.text)
	encoder.SetEscapeHTML(false)
	err = encoder.Encode(line)
	if r.asEvents {
		p.text.WriteByte('\n')
	}
	return err
}

// lineOf fails if the registry does not answer, since the record may be one that is looked for, and must be shown decoded.
func (r *reader) lineOf(ctx context.Context, record *kgo.Record, since int64) (line serde.JSONRecord, selected bool, err error) {
	registry := r.server.o.Schemas()
	decode := func(f serde.Field, format serde.Format) serde.Decoded {
		return registry.Decode(ctx, f, cmp.Or(format, serde.Auto))
	}
	if !(serde.Window{From: since, Until: r.until}).Contains(record.Timestamp.UnixMilli()) {
		return line, false, nil
	}
	if selected, err = r.Matches(record, decode); !selected {
		return line, false, err
	}
	line = serde.ToJSON(record)
	shown := func(isKey bool, format serde.Format) []byte {
		field := serde.FieldOf(record, isKey)
		if format == "" && (registry == nil || !field.NeedsRegistry(serde.Auto)) {
			return nil
		}
		decoded := decode(field, format)
		if decoded.Unavailable() {
			err = decoded.Err
		}
		if format == "" && !decoded.BySchema() {
			return nil
		}
		return decoded.JSON
	}
	if r.where != nil {
		value := decode(serde.FieldOf(record, false), r.ValueFormat)
		if value.Unavailable() {
			return line, false, value.Err
		} else if !r.where.Passes(value.JSON) {
			return line, false, nil
		}
	}
	line.DecodedKey, line.DecodedValue = shown(true, r.KeyFormat), shown(false, r.ValueFormat)
	return line, err == nil, err
}
