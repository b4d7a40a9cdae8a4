package wireoracle

import (
	"path"
	"slices"
	"strings"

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

// tolerated has the deliberate differences, each with its reason. keeps I4
var tolerated = map[string]func(difference, comparison) bool{
	// Quire reads less of the transaction index, and none for a response without records. Clients ignore such entries.
	"list of aborted transactions can differ in those that cover none of its batches": func(d difference, c comparison) bool {
		dropped := field{"Fetch.AbortedBatches", path.Dir(d.of)}
		return strings.HasPrefix(d.path, fetched+"AbortedTransactions.") && c.kafka[dropped] == c.quire[dropped]
	},
	// A broker without a replica then gets a consumer's answer about its last epoch, where Kafka refuses the fetch.
	// From v16, it also gets the leader's address, which Kafka sends only to consumers.
	"A broker's fetch is checked like a consumer's before its replica id is": func(d difference, c comparison) bool {
		r, ok := c.request.(*kmsg.FetchRequest)
		isAddress := strings.HasPrefix(d.path, "Fetch.Brokers.") && d.kafka == ""
		return ok && r.ReplicaID == unassignedReplica && (isAddress || c.quireRefusesLastEpoch(d))
	},
	// Each producer gets an error that it knows. Kafka verifies several producers' writes together, and goes by the first one's version.
	"Only the version of a request decides between TRANSACTION_ABORTABLE and INVALID_TXN_STATE": func(d difference, c comparison) bool {
		abortableFrom, verified := map[kmsg.Key]int16{kmsg.Produce: 11, kmsg.TxnOffsetCommit: 4}[kmsg.Key(c.request.Key())]
		right, wrong := kerr.InvalidTxnState.Message, kerr.TransactionAbortable.Message
		if c.request.GetVersion() >= abortableFrom {
			right, wrong = wrong, right
		}
		return verified && d.quire == right && d.kafka == wrong
	},
	// The consumer learns of a truncation from the leader. Kafka sends it to the read replica without that check.
	"A leader checks a fetch's last epoch before it names a preferred read replica": func(d difference, c comparison) bool {
		return isNatural(c.kafka[field{fetched + "PreferredReadReplica", d.of}]) && c.quireRefusesLastEpoch(d)
	},
	// KafkaJS and kafka-go get stuck on a batch that gives them no record.
	"a consumer's response begins with a batch that has a record at or after its offset": func(d difference, c comparison) bool {
		return strings.HasPrefix(d.path, fetched+"RecordBatches") && c.request.GetVersion() < 12 && c.beginsWithoutRecord(d)
	},
	// Kafka finds no offset if the first candidate segment is empty or below the log start, so a consumer skips records.
	"A lookup by time goes on to later segments": func(d difference, c comparison) bool {
		r, ok := c.request.(*kmsg.ListOffsetsRequest)
		p, foundNone := c.history.partitionOf(d.field), c.kafka[field{"ListOffsets.Topics.Partitions.Offset", d.of}] == "-1"
		if !ok || p == nil || !foundNone || d.isErrorCode() {
			return false
		}
		timestamp := r.Topics[0].Partitions[0].Timestamp
		return (timestamp >= 0 && p.start > 0) || (timestamp == 0 && p.compacted) // Kafka dates an empty segment by its file
	},
	// Kafka's OFFSET_OUT_OF_RANGE can make a consumer reset its position.
	"a former leader can serve a fetch whose last epoch has no records": func(_ difference, c comparison) bool {
		return slices.ContainsFunc(c.history.partitions, func(p *partition) bool { // its records take the room of other partitions
			code := field{fetched + "ErrorCode", partitionPath(p.topic, p.index)}
			justDeposed := p.epoch > 0 && p.epochStart == p.end && c.broker == p.follower()
			return justDeposed && c.kafka[code] == kerr.OffsetOutOfRange.Message && c.quire[code] == noError
		})
	},
	// Kafka sends a contiguous part of one segment, including batches that other members have acquired.
	"A fetch gets only batches with acquired records": func(d difference, c comparison) bool {
		return d.path == "ShareFetch.Topics.Partitions.Records" && d.quire == c.quire[field{"ShareFetch.NeededBatches", d.of}]
	},
	// Kafka sends 0, which a client can mistake for broker 0.
	noLeaderHint: func(d difference, c comparison) bool {
		isHint := strings.HasPrefix(d.path, "Share") && strings.Contains(d.path, ".CurrentLeader.")
		return isHint && d.kafka == "0" && d.quire == "-1"
	},
	// No client waits for a missing partition. Kafka lists it only if another partition has acknowledgements.
	"ShareAcknowledge also answers for a partition without acknowledgements": func(d difference, c comparison) bool {
		r, ok := c.request.(*kmsg.ShareAcknowledgeRequest)
		return ok && len(r.Topics[0].Partitions[0].AcknowledgementBatches) == 0 && d.kafka == "" && len(c.quire.errors()) == 0
	},
}

// The histories keep clear of these deliberate differences, because no comparison of fields could confine them:
//
//   - If an open transaction began below the log start offset, that is the last stable offset. Kafka reports the base offset of
//     the first batch, which can be lower. See history.deleteRecords.
//   - A fetch with the debugging replica id -2 reads the whole log, because repairs use it. None is sent.
//   - A read_committed fetch above the last stable offset waits, where Kafka's consumer loops. See history.fetchWithWait.
//   - A batch that is refused because its partition is in no transaction leaves nothing behind. Kafka remembers its sequence
//     number, and can then refuse the next valid batch. See history.produce.
//   - A share fetch passes over transaction markers and gaps, which the application never sees. See history.drain.
//   - A read_committed share group passes an aborted batch that holds its start offset, where Kafka fails. See history.drain.
//   - A share partition that no session uses leaves the broker's memory. Adjacent records that were released separately are
//     then redelivered together, as in Kafka after a change of leader. See queue.step.
//   - share.partition.max.record.locks never delays a redelivery. A queue has too few records to show that.
//   - After a diverging epoch, a follower's next response in its session repeats the high watermark, which Kafka's follower
//     may not learn until the next write.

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
