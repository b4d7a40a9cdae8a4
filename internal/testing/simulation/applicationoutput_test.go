package simulation

import (
	"cmp"
	"fmt"
	"slices"
)

// A span is the output for the input records from one offset up to another.
type span struct {
	topicPartition
	from, to int64
}

const spanFormat = "%s %d %d %d"

func (s span) String() string { return fmt.Sprintf(spanFormat, s.topic, s.partition, s.from, s.to) }

// outputLogs reads the partitions of an output topic, when their transactions have ended.
func (a *application) outputLogs(topic string) [][]stored {
	logs := make([][]stored, outputPartitions)
	for i, out := range a.partitionsOf(topic) {
		a.await("a consumer has read all of "+topic, func() bool {
			var next int64
			for logs[i] = nil; ; {
				r, err := a.fetchFrom(out, next)
				if err != nil || r.LastStableOffset != r.HighWatermark {
					return false
				}
				if next == r.HighWatermark {
					return true
				}
				records, end, err := decode(r.RecordBatches)
				a.must(err)
				logs[i], next = append(logs[i], records...), end
			}
		})
	}
	return logs
}

// processed returns up to which offset each input partition has committed output. It checks that no input below that is
// skipped, and with transactions that none is repeated. A backup ends each partition at another moment, so without transactions
// its output counts only up to the first gap. checkResumes then requires the group's offset to lie before that.
func (a *application) processed(what string, logs [][]stored, isBackup bool) map[topicPartition]int64 {
	var spans []span
	for _, log := range logs {
		var values []string
		for _, r := range log {
			values = append(values, r.value)
		}
		if a.transactional {
			values = committedValues(log)
		}
		for _, value := range values {
			var s span
			a.must(errorOf(fmt.Sscanf(value, spanFormat, &s.topic, &s.partition, &s.from, &s.to)))
			spans = append(spans, s)
		}
	}
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	ends := map[topicPartition]int64{}
	for _, s := range spans {
		end := ends[s.topicPartition]
		if s.from > end && isBackup && !a.transactional {
			continue
		}
		if s.from > end || (a.transactional && s.from < end) {
			a.violation("%s: the output for %v up to offset %d is followed by that for %d to %d", what, s.topicPartition, end, s.from, s.to)
		}
		ends[s.topicPartition] = max(end, s.to)
	}
	return ends
}

// checkResumes checks that an application which starts at an offset skips no input, and with transactions repeats none.
func (a *application) checkResumes(what string, in topicPartition, offset, processed int64) {
	if offset > processed || (a.transactional && offset < processed) {
		a.violation("%s: the group resumes %v at offset %d, but the output covers it up to %d", what, in, offset, processed)
	}
}

// awaitOffsets returns the group's offsets when none of them is pending.
func (a *application) awaitOffsets(partitions []topicPartition) (offsets map[topicPartition]int64) {
	a.await("the offsets of the application are stable", func() bool {
		offsets, _ = a.stableOffsets(identity{epoch: -1}, partitions)
		return len(offsets) == len(partitions)
	})
	return offsets
}

func (a *application) checkOutput() {
	logs := a.outputLogs(outputTopic)
	a.t.Logf("the application wrote %d records and markers", len(slices.Concat(logs...)))
	processed := a.processed("at the end", logs, false)
	for in, offset := range a.awaitOffsets(a.inputPartitions()) {
		a.checkResumes("at the end", in, offset, processed[in])
	}
}
