package httprecords

import (
	"context"
	"errors"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/serde"
)

const (
	cursorHeader, moreHeader = "Quire-Cursor", "Quire-More"

	aTime = "a time such as 2026-01-31T12:00:00Z; in a URL, write + as %2B"

	defaultCount = 1000
	waitMax      = time.Minute
	// A reader at the end looks again after pollMin, and less often while the topic stays quiet.
	pollMin, pollMax = 20 * time.Millisecond, 200 * time.Millisecond
	// waiterBytes is what a stream or a waiting request keeps in memory, mostly for its connection.
	waiterBytes = 64 << 10
)

// A selection is the filters of `quire consume`.
type selection struct {
	serde.Matcher
	where *serde.Filter
	until int64 // the first timestamp that is left out
}

func parseSelection(q *query) selection {
	s := selection{until: serde.AllTime.Until, Matcher: serde.Matcher{
		Keys: q.all("key"), Headers: q.all("header"), KeyPart: q.text("key-contains"), ValuePart: q.text("value-contains"),
		IgnoreCase: q.flag("ignore-case"), KeyFormat: serde.Format(q.text("key-format")), ValueFormat: serde.Format(q.text("format")),
	}}
	var err error
	if err = s.CheckFormats(); err != nil {
		q.fail("%v", err)
	}
	if s.where, err = serde.ParseFilter(q.text("where"), s.IgnoreCase); err != nil {
		q.fail("where: %v", err)
	} else if s.where != nil && s.ValueFormat == serde.Raw {
		q.fail("where needs decoded values, so it does not go with format=%s", serde.Raw)
	}
	if text := q.text("until"); text != "" {
		at, err := units.ParseTime(text)
		if s.until = at.UnixMilli(); err != nil {
			q.fail("until=%.40q: expected %s", text, aTime)
		}
	}
	return s
}

func read(c *call) error {
	if isConfluent(c.r) { // it expects the topic's metadata
		return failf(http.StatusNotAcceptable, "of Confluent's REST Proxy, only the routes that produce exist")
	}
	q := parseQuery(c.r.URL.RawQuery)
	r := &reader{topic: c.topic.Name, selection: parseSelection(q), asEvents: wantsEvents(c.r)}
	r.server, r.session = c.Server, c.session
	given, from, partitions, count := q.text("cursor"), q.text("from"), q.numbers("partition"), q.number("count", -1)
	wait, err := units.ParseDuration(q.text("wait"))
	switch {
	case q.values.Has("wait") && (err != nil || wait > waitMax || wait < 0):
		q.fail("wait takes a time up to %s, such as 30s", units.FormatDuration(waitMax))
	case count == 0:
		q.fail("count is at least 1")
	case r.asEvents && (count > 0 || wait > 0):
		q.fail("a stream of events takes neither count nor wait")
	}
	if err := q.done(); err != nil {
		return err
	}
	if resumed := c.r.Header.Get("Last-Event-ID"); resumed != "" { // a browser reconnects with its first URL
		given = resumed
	}
	var at cursor
	if given != "" {
		at, err = c.resume(given)
	} else {
		at, err = c.begin(r, from, partitions)
	}
	if err != nil {
		return err
	}
	if r.asEvents {
		return c.stream(r, at)
	}
	if count < 0 {
		count = defaultCount
	}
	return c.sendPage(r, at, count, wait)
}

func (c *call) resume(text string) (cursor, error) {
	at, err := parseCursor(text)
	if err == nil && at.topic != c.topic.ID {
		return at, errRecreated
	}
	return at, err
}

// begin makes the first cursor of a reader.
func (c *call) begin(r *reader, from string, partitions []int64) (cursor, error) {
	at := cursor{topic: c.topic.ID, since: serde.AllTime.From, all: len(partitions) == 0}
	for n := 0; at.all && n < len(c.topic.Partitions); n++ {
		partitions = append(partitions, int64(n))
	}
	if partitions = slices.Compact(slices.Sorted(slices.Values(partitions))); len(partitions) > cursorPartitionsMax {
		return at, errTooManyPartitions
	}
	for _, n := range partitions {
		partition, err := c.checkPartition(n)
		if err != nil {
			return at, err
		}
		at.places = append(at.places, place{partition: partition})
	}
	offset, err := at.parseFrom(from)
	if err != nil {
		return at, err
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), patience)
	defer cancel()
	starts, ends := r.askLeaders(ctx, c.topic, client.LogStart), r.askLeaders(ctx, c.topic, client.LastStable)
	l := &logs.Reader{Admin: r.admin()}
	for i, p := range at.places {
		wanted, err := offset, errors.Join(starts.errs[p.partition], ends.errs[p.partition])
		if err == nil && at.since != serde.AllTime.From {
			wanted, err = l.FirstSince(ctx, client.TopicPartition{Topic: r.topic, Partition: p.partition}, at.since)
		}
		if err != nil {
			return at, failureOf(err).at("partition %d cannot be read", p.partition)
		}
		if wanted < 0 { // no record is that late
			wanted = math.MaxInt64
		}
		at.places[i].offset = max(min(wanted, ends.offsets[p.partition]), starts.offsets[p.partition])
	}
	return at, nil
}

// parseFrom returns an offset for all partitions, or sets the cursor's time.
func (c *cursor) parseFrom(text string) (offset int64, _ error) {
	offset, notNumber := strconv.ParseInt(text, 10, 64)
	at, notTime := units.ParseTime(text)
	age, notAge := units.ParseDuration(text)
	switch {
	case text == "" || text == "start":
		return 0, nil
	case text == "end":
		return math.MaxInt64, nil
	case notNumber == nil && offset >= 0 && offset < 1e12: // a larger one may be meant as a time in milliseconds
		return offset, nil
	case notNumber != nil && notAge == nil:
		c.since = time.Now().Add(-age).UnixMilli()
	case notNumber != nil && notTime == nil:
		c.since = at.UnixMilli()
	default:
		return 0, badRequest("from=%.40q: expected start, end, an offset, an age such as 1h, or %s", text, aTime)
	}
	return 0, nil
}

// startWaiting claims what a reader holds while it waits for records. keeps I6
func (c *call) startWaiting() (stop func(), _ error) {
	if !c.waiters.TryAcquire(1) {
		return nil, failf(http.StatusTooManyRequests, "%d readers already wait at this broker", waitersMax)
	}
	claim := c.o.Memory.Fetches.Claim()
	stop = func() {
		claim.Release()
		c.waiters.Release(1)
	}
	if err := claim.TryGrowTo(waiterBytes); err != nil {
		stop()
		return nil, err
	}
	return stop, nil
}

// hold builds the next page within the memory budget. The caller sends it to w, and then calls done.
func (c *call) hold(r *reader, at cursor, count int64, since time.Time) (p *page, w http.ResponseWriter, done func()) {
	p, w, done, err := httpserver.HoldResponse(c.w, c.r, c.o.Memory, c.o.Log, func() (*page, int) {
		p := r.next(c.r.Context(), at, count, since)
		return p, p.text.Cap()
	})
	if err != nil {
		p = &page{cursor: at, failure: failureOf(err)}
	}
	return p, w, done
}

// A poller paces a reader that has found nothing.
type poller struct{ pause time.Duration }

// wait returns how new the topic's ends must be for the next look. It reports whether the request is still alive.
func (p *poller) wait(ctx context.Context, last *page, atMost time.Duration) (since time.Time, alive bool) {
	p.pause = min(max(2*p.pause, pollMin), pollMax)
	pause := p.pause
	if last.records > 0 {
		p.pause, pause = 0, pollMin
	}
	if last.failure != nil {
		pause = max(last.failure.wait, pollMax)
	} else if last.more {
		pause = 0
	}
	alive = timing.Sleep(ctx, min(pause, atMost))
	return time.Now().Add(-pollMin), alive
}

// sendPage answers with the first page that has records, or when the wait is over.
func (c *call) sendPage(r *reader, at cursor, count int64, wait time.Duration) error {
	if wait > 0 {
		stop, err := c.startWaiting()
		if err != nil {
			return err
		}
		defer stop()
		if err := http.NewResponseController(c.w).SetWriteDeadline(time.Now().Add(wait + sendTime)); err != nil {
			return err
		}
	}
	var pacing poller
	end := time.Now().Add(wait)
	for since := time.Now(); ; {
		p, w, done := c.hold(r, at, count, since)
		if p.records > 0 || !time.Now().Before(end) || (p.failure != nil && !p.failure.mayPass()) {
			defer done()
			return c.writePage(w, p)
		}
		done()
		var alive bool
		if since, alive = pacing.wait(c.r.Context(), p, time.Until(end)); !alive {
			return c.r.Context().Err()
		}
		at = p.cursor
		if err := c.authorize(c.r.Pattern); err != nil {
			return err
		}
	}
}

// writePage hides no lasting failure behind the records of other partitions.
func (c *call) writePage(w http.ResponseWriter, p *page) error {
	if p.failure != nil && (p.records == 0 || !p.failure.mayPass()) {
		return p.failure
	}
	header := w.Header()
	header.Set("Content-Type", linesType)
	header.Set("Content-Length", strconv.Itoa(p.text.Len()))
	header.Set(cursorHeader, string(p.cursor.appendTo(nil)))
	header.Set(moreHeader, strconv.FormatBool(p.more))
	c.send(w, p.text.Bytes())
	return nil
}

func wantsEvents(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.Contains(r.Header.Get("Accept"), eventsType)
}
