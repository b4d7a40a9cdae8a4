package replica

import "github.com/twmb/franz-go/pkg/kerr"

// An Ack is what the acknowledgement of a produced batch waits for: the followers with acks=all, and with acks=1 the leader's fsync
// or the end of a handover. The zero value waits for nothing.
type Ack struct {
	partition  *Partition
	end        Offset // of the batch
	epoch      Epoch  // the leader epoch before the append
	leaderOnly bool   // acks=1
}

// Pending reports whether there is something to wait for. Only then may the other methods be called.
func (a *Ack) Pending() bool { return a.partition != nil }

// Watch wakes w whenever Due may have another result.
func (a *Ack) Watch(w *Waiter) {
	if a.leaderOnly {
		w.watch(&a.partition.writers)
	} else {
		w.watch(&a.partition.waiters)
	}
}

// Due reports whether the batch may be acknowledged now. An error means that the producer is to wait no longer.
func (a *Ack) Due() (bool, error) {
	p := a.partition
	reached := p.Committed
	if a.leaderOnly {
		reached = p.safe
	}
	switch due, err := reached(a.epoch, a.end); {
	case due:
		return true, nil
	case err != nil && a.syncFailed():
		return false, kerr.KafkaStorageError // Kafka answers a failed flush as a failed write
	case err != nil || p.MayBeReplaced():
		// The next leader may have the batch. Kafka answers NOT_LEADER_OR_FOLLOWER, which clients take
		// to mean that nothing was written. This error says that the outcome is unknown.
		return false, kerr.RequestTimedOut
	}
	return false, nil
}

// syncFailed reports whether the log failed before the batch was durable in it.
func (a *Ack) syncFailed() bool {
	log := a.partition.Log()
	return log != nil && log.Err() != nil && log.SafeEnd() < a.end
}

// safe is Committed for acks=1: it reports whether the leader itself may acknowledge the records below end.
func (p *Partition) safe(epoch Epoch, end Offset) (bool, error) {
	s := p.state.Load()
	if s.leading && epoch >= s.ledFrom && s.log.SafeEnd() >= end && p.acknowledgesAlone(s, end) {
		if now := p.state.Load(); now.leading && now.ledFrom == s.ledFrom { // so no follower has replaced the records meanwhile
			return true, nil
		}
	}
	return p.Committed(epoch, end)
}
