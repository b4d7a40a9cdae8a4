package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/history"
	"github.com/quire-log/quire/internal/storage"
)

// underReplicated does not count the replicas that a reassignment adds, as in Kafka.
func underReplicated(p *metadata.Partition) bool { return len(p.ISR) < len(p.Replicas)-len(p.Adding) }

func (a *Server) underMinISR(img *metadata.Image, topic string, p *metadata.Partition) bool {
	return len(p.ISR) < len(p.Replicas) && len(p.ISR) < a.node.MinISR(img, topic)
}

const electFix = "if the partition stays without a leader, quire cluster elect can elect broker %d or a better one, but may lose records"

// replicaFixes are by replicaState. Any other state needs the broker to be started.
var replicaFixes = map[string]string{
	history.Disk:    "the log of broker %d names the error: add the directory again if it was removed from log.dirs, otherwise free or replace the disk",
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

func newReplicaFault(broker int32, state string) replicaFault {
	return replicaFault{broker, state, fmt.Sprintf(cmp.Or(replicaFixes[state], "start broker %d"), broker)}
}

// partitionFindings has one finding for each condition and broker that causes it.
func (a *Server) partitionFindings(ctx context.Context, img *metadata.Image) (all []Finding) {
	open := a.electionsOnDemand(ctx, "")
	affected := map[Finding][]string{}
	topics := internalLast(slices.Collect(img.Topics()), func(t *metadata.Topic) string { return t.Name })
	for _, t := range topics {
		for n, p := range t.Partitions {
			tp := storage.TopicPartition{Topic: t.Name, Partition: int32(n)}
			condition, problem := "under-replicated", false
			var faults []replicaFault
			switch {
			case p.Leader < 0:
				condition, problem = "offline, without a leader", true
				faults = leaderlessFaults(img, p, tp, open)
			case a.underMinISR(img, t.Name, p):
				condition, problem = "below min.insync.replicas, so acks=all is refused", true
				faults = outOfSyncFaults(img, p)
			case underReplicated(p):
				faults = outOfSyncFaults(img, p)
			}
			for _, fault := range faults {
				f := findings.New(problem, findings.Partitions, fmt.Sprintf("%s (broker %d: %s)", condition, fault.broker, fault.state), fault.fix)
				affected[f] = append(affected[f], tp.String())
			}
		}
	}
	for f, names := range affected {
		f.Text, f.Fix = f.Text+": "+abridge(names), f.Fix+"; see quire explain leader "+names[0]
		all = append(all, f)
	}
	slices.SortFunc(all, func(x, y Finding) int { return cmp.Compare(x.Text, y.Text) })
	return all
}

func outOfSyncFaults(img *metadata.Image, p *metadata.Partition) (faults []replicaFault) {
	for _, id := range p.Replicas {
		if !slices.Contains(p.ISR, id) {
			faults = append(faults, newReplicaFault(id, replicaState(img, p, id)))
		}
	}
	return faults
}

// leaderlessFaults returns the replicas that are unavailable, since the running ones only wait for them. If there are none, it returns all.
func leaderlessFaults(img *metadata.Image, p *metadata.Partition, tp storage.TopicPartition, open func() openElections) []replicaFault {
	var running, unavailable []replicaFault
	for _, id := range p.Replicas {
		state := replicaState(img, p, id)
		if state == history.Disk {
			state = open().offlineState(tp, id)
		}
		if state == stateIneligible || state == stateHeldBack {
			running = append(running, newReplicaFault(id, state))
		} else {
			unavailable = append(unavailable, newReplicaFault(id, state))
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
