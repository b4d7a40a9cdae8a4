package client

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// knownTopicMax bounds how long a client may take to store what it already uses.
const knownTopicMax = 10 * time.Second

// EndTransaction ends the client's transaction. Call it after a broker has acknowledged records for topic, with no request in flight.
//
// It avoids a race in franz-go (v1.22.3), which finds the partitions of a transaction in its table of topics. The client sends a topic's
// first records before it stores that topic in the table, so a fast broker can acknowledge them first. kgo's EndTransaction then finds
// no partition. It aborts instead of committing, or leaves the transaction open, and reports no error.
// So this function first waits until the table has the topic, which takes microseconds.
func EndTransaction(ctx context.Context, client *kgo.Client, topic string, end kgo.TransactionEndTry) error {
	for begin := time.Now(); ; {
		if leader, _, _ := client.PartitionLeader(topic, 0); leader != -1 { // -1: the table has no such partition
			return client.EndTransaction(ctx, end)
		}
		if time.Since(begin) > knownTopicMax {
			return fmt.Errorf("the client produced to topic %s and does not know it: its transaction was not ended", topic)
		}
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
