package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/history"
	"github.com/quire-log/quire/internal/storage"
)

// States of a replica whose broker is out of service.
const (
	stateDown   = "down"
	stateFenced = "running, but fenced"
)

const electFix = "if the partition stays without a leader, quire cluster elect can elect broker %d or a better one, but may lose records"

// replicaFixes has the advice for each result of replicaState. For any other state, the broker must be brought back into service.
var replicaFixes = map[string]string{
	history.Disk: "the log of broker %d names the error: " +
		"add the directory again if it was removed from log.dirs, otherwise free or replace the disk",
	history.Unfit:   "remove the cause for which broker %d is unfit, and it returns by itself",
	stateBehind:     "check the disk, network and replication throttle of broker %d",
	stateAdding:     "wait for broker %d, or raise the reassignment's throttle",
	stateIneligible: electFix,
	stateHeldBack:   electFix,

	stateOfflineUnknown: "the log of broker %d names the cause",
}

// A replicaFault is a replica that keeps its partition from being healthy.
type replicaFault struct {
	broker int32
	state  string
	fix    string
}

func newReplicaFault(view *health.View, broker int32, state string) replicaFault {
	switch b := view.Image.Broker(broker); {
	case state == history.ControlledShutdown: // this state is more specific than stateDown
	case b != nil && view.Down(b):
		state = stateDown
	case state == history.Fenced:
		state = stateFenced
	}
	if fix, ok := replicaFixes[state]; ok {
		return replicaFault{broker, state, fmt.Sprintf(fix, broker)}
	}
	return replicaFault{broker, state, reviveFix(view, "broker", broker)}
}

// conditionTexts describes the conditions that are faults.
var conditionTexts = map[health.Condition]string{
	health.UnderReplicated: "under-replicated",
	health.BelowMinISR:     "below min.insync.replicas, so acks=all is refused",
	health.Blocked:         "blocked for acks=all, because no controller can shrink the ISR",
	health.Offline:         "offline, without a leader",
}

// partitionFindings returns one finding for each pair of a faulty condition and a broker that causes it.
func (a *Server) partitionFindings(ctx context.Context, view *health.View) (all []Finding) {
	type cause struct {
		condition health.Condition
		replicaFault
	}
	img := view.Image
	open := a.electionsOnDemand(ctx, view, "")
	affected := map[cause][]string{}
	topics := internalLast(slices.Collect(img.Topics()), func(t *metadata.Topic) string { return t.Name })
	for _, t := range topics {
		for n, p := range t.Partitions {
			tp := storage.TopicPartition{Topic: t.Name, Partition: int32(n)}
			condition := view.Condition(t.Name, p)
			var faults []replicaFault
			switch {
			case conditionTexts[condition] == "":
			case p.Leader < 0:
				faults = leaderlessFaults(view, p, tp, open)
			case condition == health.Offline:
				faults = []replicaFault{newReplicaFault(view, p.Leader, stateDown)}
			case condition == health.Blocked:
				outsideISR := func(f replicaFault) bool { return !slices.Contains(p.ISR, f.broker) }
				faults = slices.DeleteFunc(outOfSyncFaults(view, p), outsideISR)
			default:
				faults = outOfSyncFaults(view, p)
			}
			for _, fault := range faults {
				affected[cause{condition, fault}] = append(affected[cause{condition, fault}], tp.String())
			}
		}
	}
	for c, names := range affected {
		text := fmt.Sprintf("%s (broker %d: %s): %s", conditionTexts[c.condition], c.broker, c.state, abridge(names))
		f := findings.New(c.condition != health.UnderReplicated, findings.Partitions, text, c.fix+"; see quire explain leader "+names[0])
		all = append(all, f.OnNode(c.broker))
	}
	slices.SortFunc(all, func(x, y Finding) int { return cmp.Compare(x.Text, y.Text) })
	return all
}

// outOfSyncFaults returns the replicas that are outside the ISR, and the members of the ISR that do not answer.
func outOfSyncFaults(view *health.View, p *metadata.Partition) (faults []replicaFault) {
	for _, id := range p.Replicas {
		switch {
		case view.Silent(id) && slices.Contains(p.ISR, id):
			faults = append(faults, newReplicaFault(view, id, stateDown))
		case !slices.Contains(p.ISR, id):
			faults = append(faults, newReplicaFault(view, id, replicaState(view.Image, p, id)))
		}
	}
	return faults
}

// leaderlessFaults returns the unavailable replicas of a partition without a leader, since the running ones only wait for those.
// If all replicas are running, it returns them all.
func leaderlessFaults(view *health.View, p *metadata.Partition, tp storage.TopicPartition, open func() openElections) []replicaFault {
	var running, unavailable []replicaFault
	for _, id := range p.Replicas {
		state := replicaState(view.Image, p, id)
		if state == history.Disk {
			state = open().offlineState(tp, id)
		}
		if state == stateIneligible || state == stateHeldBack {
			running = append(running, newReplicaFault(view, id, state))
		} else {
			unavailable = append(unavailable, newReplicaFault(view, id, state))
		}
	}
	if len(unavailable) == 0 {
		return running
	}
	if len(running) > 0 {
		for i := range unavailable {
			unavailable[i].fix += "; or end the wait with quire cluster elect, which may lose records"
		}
	}
	return unavailable
}
