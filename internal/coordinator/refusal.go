package coordinator

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/coordinator/txn"
)

// confirmationWait bounds how long a refusal waits for the followers. The producer then gets an error that it retries.
const confirmationWait = 5 * time.Second

// finalRefusals end a producer or its transaction.
var finalRefusals = []int16{
	kerr.InvalidTxnState.Code, kerr.ProducerFenced.Code, kerr.InvalidProducerIDMapping.Code, kerr.TransactionAbortable.Code,
}

// confirmed returns code, or a retriable one if code is a final refusal that this coordinator may no longer give. A refusal writes
// nothing, so a coordinator that has not learned of its successor would refuse a producer that has gone on there. keeps I11
func (t *Transactions) confirmed(p txn.Producer, code int16) int16 {
	if !slices.Contains(finalRefusals, code) {
		return code
	}
	// Epochs only grow, so a successor would also refuse an older one.
	if d := t.Describe(p.TransactionalID); d.Code == 0 && d.ProducerID == p.ID && d.ProducerEpoch > p.Epoch {
		return code
	}
	partition := t.options.Replicas.Partition(TransactionsTopic, t.partitionFor(p.TransactionalID))
	if partition == nil {
		return kerr.NotCoordinator.Code
	}
	ctx, cancel := context.WithTimeout(t.shards.ctx, confirmationWait)
	defer cancel()
	if err := partition.ConfirmLeadership(ctx); err != nil {
		return coordinatorCode(appendError(err)).Code
	}
	return code
}
