package tables

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/serde"
)

// A fieldSearch looks for the fields that a table drops or sets, because a misspelt one would remove nothing. keeps I8
type fieldSearch struct {
	content   string
	redaction *serde.Redaction // nil if the table has all fields
	next      map[int32]int64  // by partition: the offsets below it are searched
	values    int
}

// follow begins anew if the content has changed.
func (s *fieldSearch) follow(c Content) error {
	if c.String() == s.content {
		return nil
	}
	redaction, err := serde.ParseRedaction(c.Drop, c.Set)
	if redaction != nil {
		redaction.DropsRequired = true
	}
	if err == nil {
		*s = fieldSearch{content: c.String(), redaction: redaction, next: map[int32]int64{}}
	}
	return err
}

var errAllFound = errors.New("all fields are found")

// findFields reads ahead for about slice, and reports whether the table may get rows.
func (t *table) findFields(ctx context.Context, found *topic, slice time.Duration) (bool, error) {
	s := &t.fields
	if s.redaction == nil || t.state.FieldsFound {
		return true, nil
	}
	d := t.newDecoder()
	f := fetcher{cluster: t.Cluster, visit: func(_ int32, r logs.Record) error {
		field := d.field(r.Record, false)
		if r.Outcome != logs.Committed || len(field.Data) == 0 {
			return nil
		}
		s.values++
		switch err := d.redact(ctx, &field); {
		case errors.Is(err, errUnchangeable):
			return fmt.Errorf("no value was written, because %w. Correct --drop or --set", err)
		case err != nil && !errors.Is(err, serde.ErrUnreadable):
			return err
		case s.redaction.Unmatched() == "":
			return errAllFound
		}
		return nil
	}}
	var spans []*span
	for i, l := range found.logs {
		spans = append(spans, f.add(l, max(t.state.Partitions[i].Next, s.next[l.Partition]), found.ends[i]))
	}
	began := time.Now()
	err := f.read(ctx, func() bool { return time.Since(began) > slice })
	for _, read := range spans {
		s.next[read.Partition] = read.from
	}
	switch {
	case errors.Is(err, errAllFound) || (err == nil && s.redaction.Unmatched() == ""):
		t.state.FieldsFound = true
		return true, nil
	case err != nil || len(f.spans) > 0:
		return false, err
	case s.values > 0:
		return false, fmt.Errorf("no value was written: correct --drop or --set, because %s", s.redaction.Unmatched())
	}
	return true, nil
}
