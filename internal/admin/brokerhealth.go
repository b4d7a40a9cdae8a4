package admin

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire/peer"
)

// brokerFindings reports the brokers that are down, fenced or unfit.
func brokerFindings(view *health.View) (all []Finding) {
	maintenance := view.Image.Operations().Maintenance
	for b := range view.Image.Brokers() {
		verdict, unfit := view.Image.Unfit(b.ID)
		add := func(problem bool, text, fix string) {
			if unfit && b.Fenced && !b.InControlledShutdown {
				text += "; before that it was unfit: " + verdict.String()
			}
			all = append(all, findings.New(problem, findings.Broker, fmt.Sprint("broker ", b.ID, " ", text), fix).OnNode(b.ID))
		}
		revive := reviveFix(view, "broker", b.ID)
		orRemove := fmt.Sprint("; if it will not return, replace it, or run quire cluster decommission ", b.ID)
		switch {
		case unfit && !view.Down(b) && b.Active() && verdict.Scope == metadata.HoldsUpNone:
			add(true, "runs, but is unfit for an earlier fault: "+verdict.String(), "wait: it returns by itself unless the fault does")
		case unfit && !view.Down(b) && b.Active():
			add(true, "runs, but is unfit: "+verdict.String(), unfitFix(b.ID, verdict)+"; the broker then returns by itself")
		case slices.Contains(view.Heard, b.ID):
			add(true, fmt.Sprintf("runs, but does not answer node %d: %s", view.Node, peer.Explain(view.Answers[b.ID])),
				"read its log, and check its limits on open files and connections, and the network and the logins between these nodes")
		case !view.Down(b) && (!b.Fenced || b.InControlledShutdown): // in service, or shutting down as planned
		case !view.Down(b):
			add(true, "runs, but is fenced", revive)
		case slices.Contains(maintenance, b.ID):
			add(false, "is down for maintenance", fmt.Sprintf("%s; then run quire cluster maintenance %d --end", revive, b.ID))
		case b.InControlledShutdown:
			add(true, "is down: it was shut down", revive+orRemove)
		case view.Silent(b.ID):
			add(true, fmt.Sprintf("is down: it does not answer node %d: %s", view.Node, peer.Explain(view.Answers[b.ID])), revive+orRemove)
		default:
			add(true, "is down: the controller has lost contact with it", revive+orRemove)
		}
	}
	return all
}

const slowFix = "check its network for packet loss and speed, its disks with iostat -x, and its CPU limit"

// delayFindings names the brokers that writes wait for, and says why they stay in the ISRs.
func delayFindings(delays []fitness.Delay) (all []Finding) {
	for _, d := range delays {
		why := fmt.Sprintf("it cannot be compared with another broker, so the cause may also be on broker %d", d.Witness)
		fix := "check the load, the network, the disks and the CPU limits of both brokers"
		switch d.Outcome {
		case fitness.NoSlower:
			why = "its peers are not much faster, or it is far from them"
			fix = "check the disks and the network of all brokers; if they are sound, lower the load, or add brokers"
		case fitness.Busy:
			why = "it does more work than its peers"
			fix = "spread its load over more partitions, or set quotas; if that load is usual, " + slowFix
		case fitness.Slow:
			why = "it is slower than its peers, and still in an ISR"
		}
		text := fmt.Sprintf("writes with acks=all and consumers wait %.1f s for broker %d, which has been late for %s: %s",
			d.Wait.Seconds(), d.Broker, units.FormatAge(d.For.Milliseconds()), why)
		all = append(all, findings.New(false, findings.SlowWrites, text, fix).OnNode(d.Broker))
	}
	return all
}

func unfitFix(id int32, verdict metadata.Unfitness) string {
	switch verdict.Cause {
	case metadata.UnfitDisk:
		return "check its disks with dmesg and iostat -x, and repair or thaw the slow one"
	case metadata.UnfitPause:
		return "check its host for swapping, CPU limits and live migration, and its network"
	case metadata.UnfitClock:
		return "correct the time of its host"
	case metadata.UnfitFetches:
		return slowFix
	}
	return fmt.Sprintf("check the network and the firewalls between brokers %d and %d, and read their logs", id, verdict.Peer)
}

// reviveFix says how to get a node back into service. It advises starting the node only if that is known not to run.
func reviveFix(view *health.View, role string, id int32) string {
	node := fmt.Sprint(role, " ", id)
	own := view.Reports[id].Findings
	sickDisk := slices.IndexFunc(own, func(f Finding) bool { return f.Kind == findings.DiskUnavailable || f.Kind == findings.DiskSlow })
	switch {
	case sickDisk >= 0:
		return fmt.Sprintf("repair the disk of %s on %s", own[sickDisk].Directory, node)
	case view.Runs(id):
		return fmt.Sprintf("read the log of %s, and check that it reaches the controllers", node)
	case !oserror.Refused(view.Answers[id]):
		return fmt.Sprintf("check the host and the process of %s, and that node %d reaches it", node, view.Node)
	case fetchesMetadata(view, id): // a starting node fetches metadata before it opens its listeners
		return fmt.Sprintf("read the log of %s, which is starting or has only just stopped", node)
	}
	return fmt.Sprintf("start %s and read its log", node)
}

// fetchesMetadata reports whether a node has fetched from the active controller within voterPatience.
func fetchesMetadata(view *health.View, id int32) bool {
	return view.Quorum != nil && silenceOf(view.Quorum, id) <= voterPatience
}

// silenceOf returns for how long the active controller had not heard from a node.
func silenceOf(q *kmsg.DescribeQuorumResponseTopicPartition, id int32) time.Duration {
	var now, heard int64 // by the active controller's clock
	for _, r := range slices.Concat(q.CurrentVoters, q.Observers) {
		now = max(now, r.LastFetchTimestamp)
		if r.ReplicaID == id {
			heard = max(heard, r.LastFetchTimestamp)
		}
	}
	return time.Duration(now-heard) * time.Millisecond
}
