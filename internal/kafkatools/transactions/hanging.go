package transactions

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
)

// An openTransaction is one that has begun in a partition and not ended there.
type openTransaction struct {
	at client.TopicPartition
	activeProducer
}

// findHanging finds open transactions that their coordinator no longer knows. They will never end.
func (t *transactionsCommand) findHanging(ctx context.Context) error {
	partitions, broker, onBroker, err := t.hangingScope(ctx)
	if err != nil {
		return err
	}
	minutes, _ := t.values.Number("max-transaction-timeout")
	now := time.Now().UnixMilli()
	var open []openTransaction
	if len(partitions) > 0 {
		producers, err := t.producersOn(ctx, partitions, broker, onBroker)
		if err != nil {
			where := "Optional.empty"
			if onBroker {
				where = fmt.Sprintf("Optional[%d]", broker)
			}
			return debugFailure(fmt.Sprintf("Failed to describe producers for %d partitions on broker %s", len(partitions), where), err)
		}
		for _, at := range client.SortedPartitions(producers) {
			for _, p := range producers[at] {
				if p.CurrentTxnStartOffset >= 0 && now-p.LastTimestamp > minutes*time.Minute.Milliseconds() {
					open = append(open, openTransaction{at, p})
				}
			}
		}
	}
	hanging, err := t.hanging(ctx, open)
	if err != nil {
		return err
	}
	var rows [][]string
	for _, o := range hanging {
		rows = append(rows, []string{o.at.Topic, strconv.Itoa(int(o.at.Partition)), strconv.FormatInt(o.ProducerID, 10), strconv.Itoa(int(o.ProducerEpoch)),
			strconv.Itoa(int(o.CoordinatorEpoch)), strconv.FormatInt(o.CurrentTxnStartOffset, 10), strconv.FormatInt(o.LastTimestamp, 10),
			strconv.FormatInt((now-o.LastTimestamp)/time.Minute.Milliseconds(), 10)})
	}
	command.PrintTable(t.env.Stdout, []string{"Topic", "Partition", "ProducerId", "ProducerEpoch", "CoordinatorEpoch", "StartOffset", "LastTimestamp", "Duration(min)"}, rows)
	return nil
}

// hangingScope returns the partitions to search, and the broker to ask if one was named.
func (t *transactionsCommand) hangingScope(
	ctx context.Context,
) (partitions []client.TopicPartition, broker int32, onBroker bool, err error) {
	id, onBroker := t.values.Number("broker-id")
	partition, one := t.values.Number("partition")
	topic := t.values.Text("topic")
	switch {
	case topic == "" && !onBroker:
		return nil, 0, false, jopt.Terse("The `find-hanging` command requires either --topic or --broker-id to limit the scope of the search")
	case topic == "" && one:
		return nil, 0, false, jopt.Terse("The --partition argument requires --topic to be provided")
	case one:
		return []client.TopicPartition{{Topic: topic, Partition: int32(partition)}}, int32(id), onBroker, nil
	}
	var topics []string
	complaint := "Failed to list topics"
	if topic != "" {
		topics, complaint = []string{topic}, "Failed to describe 1 topics"
	}
	resp, err := t.Metadata(ctx, "describeTopics", topics)
	if err != nil {
		return nil, 0, false, debugFailure(complaint, err)
	}
	for _, m := range resp.Topics {
		if e := javacompat.BrokerError(m.ErrorCode, nil); e != nil {
			return nil, 0, false, debugFailure(complaint, e)
		}
		for _, p := range m.Partitions {
			if !onBroker || slices.Contains(p.Replicas, int32(id)) {
				partitions = append(partitions, client.TopicPartition{Topic: *m.Topic, Partition: p.Partition})
			}
		}
	}
	return partitions, int32(id), onBroker, nil
}

// hanging keeps the transactions that no coordinator knows.
func (t *transactionsCommand) hanging(ctx context.Context, open []openTransaction) ([]openTransaction, error) {
	if len(open) == 0 {
		return nil, nil
	}
	req := kmsg.NewPtrListTransactionsRequest()
	req.DurationFilterMillis = -1
	for _, o := range open {
		if !slices.Contains(req.ProducerIDFilters, o.ProducerID) {
			req.ProducerIDFilters = append(req.ProducerIDFilters, o.ProducerID)
		}
	}
	listed, err := t.listTransactions(ctx, req)
	if err != nil {
		return nil, debugFailure(fmt.Sprintf("Failed to list transactions for %d producers", len(req.ProducerIDFilters)), err)
	}
	known := map[int64]map[client.TopicPartition]bool{} // by producer, the partitions of its transaction
	for _, l := range listed {
		state, _, err := t.stateOf(ctx, l.TransactionalID)
		if err != nil {
			return nil, debugFailure(fmt.Sprintf("Failed to describe %d transactions", len(listed)), err)
		}
		of := map[client.TopicPartition]bool{}
		for _, topic := range state.Topics {
			for _, p := range topic.Partitions {
				of[client.TopicPartition{Topic: topic.Topic, Partition: p}] = true
			}
		}
		known[l.ProducerID] = of
	}
	return slices.DeleteFunc(open, func(o openTransaction) bool { return known[o.ProducerID][o.at] }), nil
}
