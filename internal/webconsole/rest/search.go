package rest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/storage"
)

// A search goes in steps, one per request, so that the caller sees progress and stops by not asking again.
const (
	stepTime  = time.Second
	stepBytes = 16 << 20 // of one partition
	// overtime is how long records are still read after the wait for schemas has ended. One batch can take hours to decode.
	overtime = stepTime / 4
)

type search struct {
	*call
	topic              *metadata.Topic
	only               int32 // partition; -1: all
	from               string
	at                 int64
	atTime             map[int32]*foundOffset // for from=time, of the partitions that the cursor lacks
	times              serde.Window
	cursor             cursor
	limit              int
	key, value, header needle
	wholeKey           needle
	text               *textSearch // nil if it is not set
	deadline           time.Time
	decoding           *decoding
	filter             *serde.Filter
	survey             serde.FieldSurvey // of the earlier steps
	committed, whole   bool
	withCells          bool
}

// A cursor has the position of each partition, as "0:15,1:7". Going backward, that is the last offset already seen.
type cursor map[int32]record.Offset

func parseCursor(text string) (cursor, error) {
	c := cursor{}
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		left, right, _ := strings.Cut(item, ":")
		partition, err1 := strconv.ParseUint(left, 10, 31)
		offset, err2 := strconv.ParseUint(right, 10, 63)
		if err1 != nil || err2 != nil {
			return nil, badRequest("cursor: expected PARTITION:OFFSET, got %.40q", item)
		}
		c[int32(partition)] = record.Offset(offset)
	}
	return c, nil
}

func (c cursor) String() string {
	var items []string
	for _, partition := range slices.Sorted(maps.Keys(c)) {
		items = append(items, fmt.Sprintf("%d:%d", partition, c[partition]))
	}
	return strings.Join(items, ",")
}

// A run is one partition's part of a step: it went from Begin to Next, on its way to End.
type run struct {
	Partition        int32
	Begin, Next, End record.Offset
	Records          []recordView
	Error            string
	Pending          bool // the error is that remote storage has not answered yet, so the rest remains to be searched
	// Undecoded says why the filter could not test a record.
	Undecoded string
	Survey    serde.FieldSurvey `json:",omitzero"`
	// MatchedKey confirms the parameter keyIs, which 0.8.0 ignores.
	MatchedKey bool `json:",omitzero"`

	log ledLog
	// The last transactional batch, the state of its transaction, and the first failure to find one out.
	batch    record.Offset
	state    string
	stateErr error
}

type searchResult struct {
	Gaps
	Records   []recordView `json:"records"`
	Cursor    string       `json:"cursor"`
	Scanned   int64        `json:"scanned"`
	Remaining int64        `json:"remaining"`
	// Undecoded is set if a filter passed over a record that it could not decode.
	Undecoded string `json:"undecoded,omitempty"`
	// Hint names a field of the filter that no record has had so far. The next step needs Survey for it.
	Hint   string `json:"hint,omitempty"`
	Survey string `json:"survey,omitempty"`
}

func searchRecords(c *call) (any, error) {
	t, err := c.topic()
	if err != nil {
		return nil, err
	}
	s := &search{
		call: c, topic: t, only: int32(c.number("partition", -1, 0, int64(len(t.Partitions)-1))), limit: int(c.number("limit", 50, 1, 500)),
		from: c.choice("from", "newest", "oldest", "offset", "time", "end"), at: c.number("at", -1, 0, math.MaxInt64),
		deadline: time.Now().Add(stepTime),
	}
	s.decoding, s.committed, s.whole = c.decoding(t.Name), c.flag("committed"), c.flag("whole")
	defer s.decoding.end()
	s.withCells = c.flag("cells")
	ignoreCase := c.flag("ignoreCase")
	if s.filter, err = serde.ParseFilter(c.query.Get("where"), ignoreCase); err != nil {
		return nil, badRequest("%v", err)
	}
	s.key, s.value = newNeedle(c.query.Get("key"), ignoreCase), newNeedle(c.query.Get("value"), ignoreCase)
	s.wholeKey = newNeedle(c.query.Get("keyIs"), ignoreCase)
	s.header, s.text = newNeedle(c.query.Get("header"), ignoreCase), newTextSearch(c.query.Get("text"), ignoreCase)
	if text := c.query.Get("survey"); text != "" && json.Unmarshal([]byte(text), &s.survey) != nil {
		return nil, badRequest("survey: expected that of the last response")
	}
	if s.at < 0 && (s.from == "offset" || s.from == "time") {
		return nil, cmp.Or(c.invalid, badRequest("from=%s needs the parameter at", s.from))
	}
	s.times = serde.AllTime
	s.times.Until = c.number("until", s.times.Until, 0, math.MaxInt64)
	if s.from == "time" {
		s.times.From = s.at
	}
	if s.cursor, err = parseCursor(c.query.Get("cursor")); err != nil {
		return nil, err
	}
	return gather(c, t, s.step, s.join)
}

func (s *search) backward() bool { return s.from == "newest" }

func (s *search) join(runs []*run, gaps Gaps) (any, error) {
	for _, r := range runs { // during an upgrade, a broker may not know the window
		r.Records = slices.DeleteFunc(r.Records, func(v recordView) bool { return !s.times.Contains(v.Timestamp) })
		if !s.wholeKey.empty() && !r.MatchedKey {
			r.Next, r.Records, r.Error = r.Begin, nil, "its leader cannot search for an exact key before it is upgraded"
		}
	}
	v := searchResult{Gaps: gaps, Records: s.merge(runs)}
	if s.withCells {
		if err := s.addCells(v.Records); err != nil {
			return nil, err
		}
	}
	for _, r := range runs {
		if r.Next >= 0 {
			s.cursor[r.Partition] = r.Next
		}
		scanned := int64(max(r.Next-r.Begin, r.Begin-r.Next))
		r.Survey.Records = min(r.Survey.Records, scanned) // the next step counts those that merge has cut off
		s.survey.Add(r.Survey)
		if v.Scanned += scanned; r.Error != "" {
			v.Missing = append(v.Missing, fmt.Sprintf("%s-%d: %s", s.topic.Name, r.Partition, r.Error))
		}
		if v.Undecoded = cmp.Or(v.Undecoded, r.Undecoded); r.Error == "" || r.Pending {
			v.Remaining += int64(max(r.End-r.Next, r.Next-r.End))
		}
	}
	if len(v.Missing) == 0 && (len(runs) == 0 || s.only < 0 && len(runs) < len(s.topic.Partitions)) {
		v.Missing = []string{"some partitions of " + s.topic.Name + " are changing their leader"}
	}
	if v.Cursor = s.cursor.String(); s.survey.Records == 0 {
		return v, nil
	}
	survey, err := json.Marshal(s.survey)
	v.Hint, v.Survey = s.filter.Hint(s.survey), string(survey)
	return v, err
}

// step searches the partitions that this broker leads. It takes them in a map's random order, so that none starves.
func (s *search) step() (runs []*run, _ error) {
	var matched []*run
	logs := maps.Collect(s.led(s.topic))
	maps.DeleteFunc(logs, func(n int32, _ ledLog) bool { return s.only >= 0 && n != s.only })
	if s.from == "time" {
		unplaced := maps.Clone(logs)
		for n := range s.cursor {
			delete(unplaced, n)
		}
		s.atTime = s.offsetsAt(unplaced, s.at)
	}
	for n, l := range logs {
		if s.committed { // as for a consumer that reads committed records, the log ends at the first open transaction
			l.bounds.HighWatermark = l.bounds.Stable
		}
		r := &run{Partition: n, Begin: -1, Next: -1, MatchedKey: !s.wholeKey.empty(), log: l, batch: -1}
		err := s.scan(l, r)
		if r.stateErr != nil { // the next step reads these offsets again
			err, r.Next, r.Records = r.stateErr, r.Begin, nil
		}
		if err != nil {
			r.Error, r.Pending = err.Error(), errors.Is(err, storage.ErrRemotePending)
		}
		if runs = append(runs, r); len(r.Records) > 0 {
			matched = append(matched, r)
			s.merge(matched) // bounds the memory
			matched = slices.DeleteFunc(matched, func(r *run) bool { return len(r.Records) == 0 })
		}
	}
	return runs, nil
}

func (s *search) begin(l ledLog) (record.Offset, error) {
	switch position, ok := s.cursor[l.Partition().Partition]; {
	case ok:
		return l.clamp(position), nil
	case s.from == "oldest":
		return l.bounds.Start, nil
	case s.from == "offset":
		return l.clamp(record.Offset(s.at)), nil
	case s.from == "time":
		found := s.atTime[l.Partition().Partition]
		return min(found.offset, l.bounds.HighWatermark), found.err
	}
	return l.bounds.HighWatermark, nil
}

func (s *search) scan(l ledLog, r *run) error {
	begin, err := s.begin(l)
	if err != nil {
		return err
	}
	if r.Begin, r.Next, r.End = begin, begin, l.bounds.HighWatermark; s.backward() {
		r.End = l.bounds.Start
		return s.scanBackward(r)
	}
	inTime := s.allowance()
	for read, size := 0, 0; err == nil && s.continues(r, read); read += size {
		r.Next, size, err = s.fetch(s.topic, r.Partition, r.Next, r.End, func(e record.Entry, x *record.Record) bool {
			r.Records = s.collect(r.Records, r, e, x)
			return len(r.Records) < s.limit && inTime()
		})
	}
	return err
}

// allowance returns a test of whether a scan or a window that begins now may read another record.
func (s *search) allowance() func() bool {
	end := time.Now().Add(max(overtime, time.Until(s.deadline)-stepTime+registryWait+overtime))
	return func() bool { return time.Now().Before(end) }
}

func (s *search) continues(r *run, read int) bool {
	return r.Next != r.End && len(r.Records) < s.limit && read < stepBytes && s.ctx.Err() == nil && time.Now().Before(s.deadline)
}

// scanBackward reads windows of offsets, each forward. They widen while they are small in bytes, and narrow if one is too large or slow.
func (s *search) scanBackward(r *run) error {
	for read, width := 0, record.Offset(s.limit); s.continues(r, read); {
		from := max(r.End, r.Next-width)
		found, size, complete, err := s.window(r, from)
		for err == nil && !complete { // even past the deadline, since the next step would start as wide again
			width = max(1, (r.Next-from)/8)
			from = r.Next - width
			found, size, complete, err = s.window(r, from)
		}
		if err != nil {
			return err
		}
		slices.Reverse(found)
		r.Records, r.Next, read = append(r.Records, found...), from, read+size
		if size < stepBytes/16 {
			width = min(2*width, math.MaxInt32)
		}
	}
	return nil
}

// window returns the last matches in [from, r.Next): one more than the limit, which tells merge where to go on.
func (s *search) window(r *run, from record.Offset) (found []recordView, read int, complete bool, err error) {
	inTime, goesOn := s.allowance(), true
	for size := 0; err == nil && from < r.Next && read < stepBytes && goesOn; read += size {
		from, size, err = s.fetch(s.topic, r.Partition, from, r.Next, func(e record.Entry, x *record.Record) bool {
			found = s.collect(found, r, e, x)
			found = found[max(0, len(found)-s.limit-1):]
			goesOn = inTime()
			return goesOn
		})
	}
	return found, read, from >= r.Next, err
}

// collect appends a record if it passes the filters.
func (s *search) collect(found []recordView, in *run, e record.Entry, r *record.Record) []recordView {
	if !s.times.Contains(r.Timestamp) || (!s.header.empty() && !s.header.inHeaders(r)) {
		return found
	}
	if s.committed && (isControl(e) || in.transaction(e) != "") {
		return found
	}
	key, value := lazyField{s.decoding, e, r, true, nil}, lazyField{s.decoding, e, r, false, nil}
	passOver := func(why error) []recordView {
		if why != nil && in.Undecoded == "" && !isControl(e) {
			in.Undecoded = fmt.Sprintf("offset %d of partition %d: %v", r.Offset, in.Partition, why)
		}
		return found
	}
	if !key.equals(r.Key, s.wholeKey) || !key.contains(r.Key, s.key) {
		return passOver(key.failure())
	} else if !value.contains(r.Value, s.value) {
		return passOver(value.failure())
	}
	if s.text != nil && !s.text.in(r, &key, &value) {
		return passOver(value.failure())
	}
	if s.filter != nil {
		if s.filter.Survey(&in.Survey, value.get().JSON); !s.filter.Passes(value.get().JSON) {
			return passOver(value.get().WhyNoJSON(r.Value))
		}
	}
	bytesMax, headers, size := previewBytes, previewHeaders, len(r.Key)+len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value) + 32 // in the response
	}
	if s.whole && size <= wholeBytesMax {
		bytesMax, headers = wholeBytesMax, headersMax
	}
	v := viewRecord(in.Partition, e, r, bytesMax, headers).withDecoded(r, key.get(), value.get(), bytesMax)
	v.Transaction = in.transaction(e)
	return append(found, v)
}

// A lazyField decodes a key or value when that is first needed.
type lazyField struct {
	decoding *decoding
	entry    record.Entry
	record   *record.Record
	isKey    bool
	decoded  *serde.Decoded
}

func (f *lazyField) get() serde.Decoded {
	if f.decoded == nil {
		f.decoded = new(f.decoding.decode(f.entry, f.record, f.isKey))
	}
	return *f.decoded
}

// failure is why the field is not decoded, if that was tried.
func (f *lazyField) failure() error {
	if f.decoded == nil {
		return nil
	}
	return f.decoded.Err
}

// contains looks in the field's bytes and, if those are not text, in the JSON that is shown for them.
func (f *lazyField) contains(data []byte, n needle) bool {
	return n.empty() || n.in(data) || (!serde.IsText(data) && n.in(f.get().JSON))
}

// equals compares the field's bytes and, if those are not text or a format is chosen, what they decode to.
func (f *lazyField) equals(data []byte, n needle) bool {
	if n.empty() || n.is(data) {
		return true
	}
	return (!serde.IsText(data) || f.decoding.format(f.isKey) != serde.Auto) && slices.ContainsFunc(f.get().Texts(), n.is)
}

// transaction is transactionOf, once for each batch.
func (r *run) transaction(e record.Entry) string {
	if e.BaseOffset() != r.batch && r.stateErr == nil {
		r.batch = e.BaseOffset()
		r.state, r.stateErr = transactionOf(r.log, e)
	}
	return r.state
}

// merge takes up to the limit of records by timestamp, keeping each partition's order. It cuts the others off their runs,
// and moves Next back so that the next step finds them again.
func (s *search) merge(runs []*run) []recordView {
	merged, taken, direction := []recordView{}, make([]int, len(runs)), 1
	if s.backward() {
		direction = -1
	}
	for len(merged) < s.limit {
		best := -1
		for i, r := range runs {
			if taken[i] < len(r.Records) && (best < 0 || direction*byTime(&r.Records[taken[i]], &runs[best].Records[taken[best]]) < 0) {
				best = i
			}
		}
		if best < 0 {
			break
		}
		merged = append(merged, runs[best].Records[taken[best]])
		taken[best]++
	}
	for i, r := range runs {
		if taken[i] < len(r.Records) {
			if r.Next = r.Records[taken[i]].Offset; s.backward() {
				r.Next++
			}
			r.Records = append([]recordView(nil), r.Records[:taken[i]]...)
		}
	}
	return merged
}

func byTime(a, b *recordView) int {
	return cmp.Or(cmp.Compare(a.Timestamp, b.Timestamp), cmp.Compare(a.Partition, b.Partition))
}
