package records

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/serde"
)

// A fieldSearch is the receiver that looks for the fields of a Redaction.
type fieldSearch struct {
	*copier
	values     int64 // that were decoded
	unreadable error // about the first that was not
}

var errAllFound = errors.New("all fields are found")

// findFields reads ahead until each field of --drop and --set has occurred, because a misspelt one would remove nothing.
// It reports false if there is no value to tell by. keeps I5
func (c *copier) findFields(ctx context.Context) (found bool, _ error) {
	if c.redaction == nil || c.redaction.Unmatched() == "" {
		return true, nil
	}
	defer deadline.Suspend(ctx)()
	search := &fieldSearch{copier: c}
	switch err := c.newReader().readAll(ctx, search); {
	case errors.Is(err, errAllFound):
		return true, nil
	case err != nil:
		return false, err
	case search.values > 0:
		return false, fmt.Errorf("nothing was copied, because %s", command.Printable(c.redaction.Unmatched()))
	}
	return false, search.unreadable
}

func (s *fieldSearch) take(ctx context.Context, r *kgo.Record, _ *serde.Decoded) error {
	_, err := s.redaction.Apply(ctx, s.source.registry, serde.FieldOf(r, false))
	if err != nil {
		failure := fmt.Errorf("nothing was copied, because of the record at %s: %s", s.selection.placeOf(r), command.Printable(err.Error()))
		// With --rejects, a value that the change does not fit is one more to leave out.
		if serde.IsUnavailable(err) || (!errors.Is(err, serde.ErrUnreadable) && s.to.rejectsPath == "") {
			return failure
		}
		if s.unreadable == nil {
			s.unreadable = failure
		}
	} else if len(r.Value) > 0 {
		s.values++
	}
	if s.redaction.Unmatched() == "" {
		return errAllFound
	}
	return nil
}

func (s *fieldSearch) flush(context.Context) error { return nil }

// warnOfKey says once that a key or a header repeats what was removed from its record's value.
func (c *copier) warnOfKey(r *kgo.Record, redacted []byte) {
	const chanceBytesMax = 5
	wasRemoved := func(b []byte) bool {
		return len(b) > chanceBytesMax && bytes.Contains(r.Value, b) && !bytes.Contains(redacted, b)
	}
	inHeader := func(h kgo.RecordHeader) bool { return wasRemoved(h.Value) }
	if !c.warnedOfKey && (wasRemoved(r.Key) || slices.ContainsFunc(r.Headers, inHeader)) {
		c.warnedOfKey = true
		c.say("Warning: the key or a header at %s has text that was removed from its value. Keys and headers are copied as they are.",
			c.selection.placeOf(r))
	}
}
