package records

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// A refusedBatch counts the records of a batch as they fail, which they do in order.
type refusedBatch struct {
	partition int32
	failed    int
	failure   *error // of the feed, until the record that the broker has named replaces it
}

// refuseBatch takes a record whose batch is invalid. The first one ends the reading.
func (f *feed) refuseBatch(r *kgo.Record, line int, err error) {
	if f.refused == nil {
		failure := f.invalid(r, fmt.Sprintf("line %d, or one that was sent with it,", line), err)
		f.refused = &refusedBatch{partition: r.Partition, failure: &failure}
		f.failure.CompareAndSwap(nil, &failure)
		f.stop()
	}
	if r.Partition != f.refused.partition {
		return
	}
	if refusal := f.refusals.Of(r.Partition); refusal.NamesRecord && refusal.Index == f.refused.failed {
		f.failure.CompareAndSwap(f.refused.failure, new(f.invalid(r, fmt.Sprint("line ", line), err)))
	}
	f.refused.failed++
}

// invalid explains why the broker has refused the batch of a record. where names the record in the input.
func (f *feed) invalid(r *kgo.Record, where string, err error) error {
	reason := strings.TrimSuffix(cmp.Or(f.refusals.Of(r.Partition).Reason, err.Error()), ".")
	var advice string
	switch {
	case client.Is(err, kerr.InvalidTimestamp):
		advice = "; see the topic's message.timestamp.before.max.ms and message.timestamp.after.max.ms"
	case f.compacted && r.Key == nil:
		advice = "; a compacted topic needs --key, --key-separator or --key-field"
	case strings.Contains(reason, "has no schema id") && !f.input.asJSON:
		advice = "; name the topic's subjects with --subject and --key-subject"
	}
	return fmt.Errorf("%s was refused: %s%s", where, command.Printable(reason), advice)
}
