// Package writer writes the records that Quire itself produces: those of quire produce, copies, redrives, tombstones, restored
// losses and the console. It is a client, and works with Apache Kafka too.
//
//	I1  a record is written at most once, and the records of a partition are written in the order of the calls of Write
//	I2  when Flush returns nil, all in-sync replicas have each record so far, or Options.Reject has got it
//	I3  a refused record takes no other with it. Reject gets the refused ones in the order of the calls. Without Reject, the first
//	    refusal ends the writing: all records before it are written, and none after it in its partition
//	I4  Result is exact: a record whose batch got no answer counts as doubtful, and never as written or as not written
//	I5  a key goes where the topic already has it. If that cannot be found out, a record that replaces or deletes others is refused
//	I6  a record that the topic's retention would delete at once is refused, unless Options.Timestamps says otherwise
//	I7  with Options.Schemas, a schema id means in the target what it meant in the source
//	I8  with Options.Job, records and progress are committed together, and Open fences the earlier runs of the job
//	I9  memory is two copies of a round, and an index of Options.SearchKeysMax keys. Every wait ends after Options.Patience
//
// A Writer has no goroutine of its own, and is not safe for concurrent use. Write copies a record into the present round, and sends
// that when it is full. So a caller whose input can pause calls Flush from time to time. Each partition has one batch in flight.
// That is what lets the writer take a refused record out of its batch and send the rest again, which franz-go's producer cannot do.
//
// A copy that continues after an interruption looks like this:
//
//	w, err := writer.Open(ctx, target, topic, writer.Options{
//		Job:     name,
//		Schemas: &serde.Translator{From: sourceRegistry, To: targetRegistry},
//	})
//	defer w.Close(ctx)                 // aborts what is not committed
//	positions := parse(w.Progress())   // "" in the first run
//	for each record r, from the positions on {
//		err = w.Write(ctx, r, r.Offset) // or w.Refuse(ctx, r, r.Offset, cause) for one that must not be copied
//		about once a second, and at the end: err = w.Commit(ctx, format(positions))
//	}
//
// The name of a job is its transactional id, and the group in whose offsets on the topic the progress is kept. So the progress ends
// with the topic, or after offsets.retention.minutes without a commit.
package writer
