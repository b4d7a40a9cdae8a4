package wireoracle

import (
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/must"
)

// A comparison is a request with both responses.
type comparison struct {
	exchange     // with Kafka
	broker       int32
	history      *history
	kafka, quire fields
}

// tolerated has the deliberate differences, each by words of its entry in the manual. keeps I4
var tolerated = map[string]func(difference, comparison) bool{
	"list of aborted transactions can differ in those that cover none of its batches": func(d difference, c comparison) bool {
		dropped := field{"Fetch.AbortedBatches", path.Dir(d.of)}
		return strings.HasPrefix(d.path, fetched+"AbortedTransactions.") && c.kafka[dropped] == c.quire[dropped]
	},
	"A broker's fetch is checked like a consumer's before its replica id is": func(d difference, c comparison) bool {
		r, ok := c.request.(*kmsg.FetchRequest)
		isAddress := strings.HasPrefix(d.path, "Fetch.Brokers.") && d.kafka == ""
		return ok && r.ReplicaID == unassignedReplica && (isAddress || c.quireRefusesLastEpoch(d))
	},
	"Only the version of a request decides between TRANSACTION_ABORTABLE and INVALID_TXN_STATE": func(d difference, c comparison) bool {
		abortableFrom, verified := map[kmsg.Key]int16{kmsg.Produce: 11, kmsg.TxnOffsetCommit: 4}[kmsg.Key(c.request.Key())]
		right, wrong := kerr.InvalidTxnState.Message, kerr.TransactionAbortable.Message
		if c.request.GetVersion() >= abortableFrom {
			right, wrong = wrong, right
		}
		return verified && d.quire == right && d.kafka == wrong
	},
	"A leader checks a fetch's last epoch before it names a preferred read replica": func(d difference, c comparison) bool {
		return isNatural(c.kafka[field{fetched + "PreferredReadReplica", d.of}]) && c.quireRefusesLastEpoch(d)
	},
	"a consumer's response begins with a batch that has a record at or after its offset": func(d difference, c comparison) bool {
		return strings.HasPrefix(d.path, fetched+"RecordBatches") && c.request.GetVersion() < 12 && c.beginsWithoutRecord(d)
	},
	"A lookup by time goes on to later segments": func(d difference, c comparison) bool {
		r, ok := c.request.(*kmsg.ListOffsetsRequest)
		p, foundNone := c.history.partitionOf(d.field), c.kafka[field{"ListOffsets.Topics.Partitions.Offset", d.of}] == "-1"
		if !ok || p == nil || !foundNone || d.isErrorCode() {
			return false
		}
		timestamp := r.Topics[0].Partitions[0].Timestamp
		return (timestamp >= 0 && p.start > 0) || (timestamp == 0 && p.compacted) // Kafka dates an empty segment by its file
	},
	"a former leader can serve a fetch whose last epoch has no records": func(_ difference, c comparison) bool {
		return slices.ContainsFunc(c.history.partitions, func(p *partition) bool { // its records take the room of other partitions
			code := field{fetched + "ErrorCode", partitionPath(p.topic, p.index)}
			justDeposed := p.epoch > 0 && p.epochStart == p.end && c.broker == p.follower()
			return justDeposed && c.kafka[code] == kerr.OffsetOutOfRange.Message && c.quire[code] == noError
		})
	},
	"A fetch gets only batches with acquired records": func(d difference, c comparison) bool {
		return d.path == "ShareFetch.Topics.Partitions.Records" && d.quire == c.quire[field{"ShareFetch.NeededBatches", d.of}]
	},
	noLeaderHint: func(d difference, c comparison) bool {
		isHint := strings.HasPrefix(d.path, "Share") && strings.Contains(d.path, ".CurrentLeader.")
		return isHint && d.kafka == "0" && d.quire == "-1"
	},
	"ShareAcknowledge also answers for a partition without acknowledgements": func(d difference, c comparison) bool {
		r, ok := c.request.(*kmsg.ShareAcknowledgeRequest)
		return ok && len(r.Topics[0].Partitions[0].AcknowledgementBatches) == 0 && d.kafka == "" && len(c.quire.errors()) == 0
	},
}

// avoided has the deliberate differences that the histories keep clear of, because no comparison of fields could confine them.
var avoided = []string{
	"If an open transaction began below the log start offset",                                  // see history.deleteRecords
	"A fetch with the debugging replica id -2 reads the whole log",                             // none is sent
	"A `read_committed` fetch above the last stable offset waits",                              // see history.fetchWithWait
	"A batch that is refused because its partition is in no transaction leaves nothing behind", // see history.produce
	"The broker passes over transaction markers and gaps in the log",                           // see history.drain
	"A `read_committed` group passes an aborted batch that holds its start offset",             // see history.drain
	"A share partition that no session uses leaves the broker's memory",                        // see queue.step
	"`share.partition.max.record.locks` never delays a redelivery",                             // a queue has too few records
}

const (
	fetched = "Fetch.Topics.Partitions."
	// noLeaderHint has no ceiling, because nearly each share response has it.
	noLeaderHint = "A share response without a leader hint has -1"
)

func (c comparison) quireRefusesLastEpoch(d difference) bool {
	diverges := isNatural(c.quire[field{fetched + "DivergingEpoch.EndOffset", d.of}])
	return diverges || c.quire[field{fetched + "ErrorCode", d.of}] == kerr.OffsetOutOfRange.Message
}

// beginsWithoutRecord reports whether compaction has left no record from the fetch offset on in Kafka's first batch.
func (c comparison) beginsWithoutRecord(d difference) bool {
	request, ok := c.request.(*kmsg.FetchRequest)
	if !ok {
		return false
	}
	var offset int64
	for _, t := range request.Topics {
		for _, p := range t.Partitions {
			if partitionPath(t.Topic, p.Partition) == d.of {
				offset = p.FetchOffset
			}
		}
	}
	var batches []batch
	for _, t := range responseOf[*kmsg.FetchResponse](c.exchange).Topics {
		for _, p := range t.Partitions {
			if partitionPath(t.Topic, p.Partition) == d.of {
				batches, _ = splitBatches(p.RecordBatches)
			}
		}
	}
	if len(batches) == 0 || batches[0].NumRecords > batches[0].LastOffsetDelta {
		return false
	}
	isWanted := func(r kmsg.Record) bool { return batches[0].FirstOffset+int64(r.OffsetDelta) >= offset }
	return !slices.ContainsFunc(must.Get(batches[0].records()), isWanted)
}

func isNatural(number string) bool { return number != "" && number[0] != '-' }

func (h *history) withoutTolerated(found []difference, c comparison) []difference {
	for words, applies := range tolerated {
		before := len(found)
		found = slices.DeleteFunc(found, func(d difference) bool { return applies(d, c) })
		if len(found) < before {
			h.tolerated[words]++
		}
	}
	return found
}

func TestToleratedDifferencesAreListed(t *testing.T) {
	page := string(must.Get(os.ReadFile("../../../docs/reference/all-differences.md")))
	for _, words := range slices.AppendSeq(slices.Clone(avoided), maps.Keys(tolerated)) {
		if !strings.Contains(page, words) {
			t.Errorf("all-differences.md does not say %q", words)
		}
	}
}
