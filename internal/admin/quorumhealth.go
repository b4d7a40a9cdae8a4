package admin

import (
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/wire/peer"
)

// mergeNoLeaderFindings keeps only one of the findings that every node reports while the quorum has no leader.
// It prefers the finding of a voter, which names the silent voters.
func mergeNoLeaderFindings(all []Finding) []Finding {
	var kept Finding
	for _, f := range all {
		first := f.NoLeader != 0 && kept.NoLeader == 0
		if first || f.NoLeader == findings.NoLeaderWithSilentVoters {
			kept = f
		}
	}
	if kept.NoLeader == 0 {
		return all
	}
	kept.NoLeader = 0
	others := slices.DeleteFunc(all, func(f Finding) bool { return f.NoLeader != 0 })
	return slices.Insert(others, 0, kept)
}

// quorumProblem returns the finding of a quorum.Problem. Its text includes the fix, unless the quorum has no leader.
func quorumProblem(node int32, err error) Finding {
	f := findings.New(true, findings.Quorum, fmt.Sprintf("node %d: %v", node, err), "")
	if noLeader, ok := errors.AsType[*quorum.NoLeaderError](err); ok {
		f.Text, f.Fix = fmt.Sprintf("node %d: %s", node, noLeader.Effect()), noLeader.Fix()
		f.NoLeader = findings.NoLeaderOnly
		if len(noLeader.Silent) > 0 {
			f.NoLeader = findings.NoLeaderWithSilentVoters
		}
		return f
	}
	return f.OnNode(node)
}

// voterFindings reports the state of the quorum. It does not report a missing leader if a node's self-check has, since that knows
// the cause. None may have, because the nodes may have checked themselves while there still was a leader.
func voterFindings(view *health.View, ofNodes []Finding) []Finding {
	reported := slices.ContainsFunc(ofNodes, func(f Finding) bool { return f.Kind == findings.Quorum && f.Problem })
	switch {
	case view.Behind:
		return []Finding{findings.NotChecked("the controllers", view.Outdated.Error())}
	case reported && errors.Is(view.Outdated, errNoLeader):
		return nil
	case view.Outdated != nil:
		return []Finding{findings.New(true, findings.Quorum, describeOutdated(view),
			"start a majority of the controllers if they have stopped, and check their disks and the network to their listeners")}
	}
	var voters []int32
	for _, v := range view.Quorum.CurrentVoters {
		voters = append(voters, v.ReplicaID)
	}
	return slices.Concat(quorumFindings(view, ofNodes), toleranceFindings(view), findings.Limits(view.Image, voters))
}

func describeOutdated(view *health.View) string {
	if view.Behind {
		return view.Outdated.Error() + ": ask another node"
	}
	return "the active controller does not answer: " + peer.Explain(view.Outdated)
}

// toleranceFindings reports a quorum that survives no failure of a voter or of a host.
func toleranceFindings(view *health.View) []Finding {
	img, q := view.Image, view.Quorum
	var now int64 // by the active controller's clock
	hosts := map[string]int{}
	votes := map[int32]bool{}
	for _, v := range q.CurrentVoters {
		now = max(now, v.LastFetchTimestamp)
		votes[v.ReplicaID] = true
		if machine := view.Reports[v.ReplicaID].Machine; machine != "" {
			hosts[machine]++
		} else if c := img.Controller(v.ReplicaID); c != nil && len(c.Endpoints) > 0 {
			if host := c.Endpoints[0].Host; host != "" && !config.IsLoopback(host) && !net.ParseIP(host).IsUnspecified() {
				hosts[host]++
			}
		}
	}
	var observers []int32
	for _, o := range q.Observers {
		if img.Controller(o.ReplicaID) != nil && !votes[o.ReplicaID] && now-o.LastFetchTimestamp <= voterPatience.Milliseconds() {
			observers = append(observers, o.ReplicaID)
		}
	}
	slices.Sort(observers)
	observers = slices.Compact(observers) // a controller with a new disk is also still listed with its former disk
	return findings.Voters(len(q.CurrentVoters), observers, hosts)
}

// quorumFindings reports the voters that are down, silent, behind, or have a new metadata directory.
func quorumFindings(view *health.View, ofNodes []Finding) (all []Finding) {
	q := view.Quorum
	maintenance := view.Image.Operations().Maintenance
	var now int64 // by the active controller's clock
	for _, v := range q.CurrentVoters {
		now = max(now, v.LastFetchTimestamp)
	}
	majority := fmt.Sprintf("the quorum needs %d of its %d voters", len(q.CurrentVoters)/2+1, len(q.CurrentVoters))
	for _, v := range q.CurrentVoters {
		add := func(problem bool, text, fix string) {
			all = append(all, findings.New(problem, findings.Quorum, fmt.Sprint("voter ", v.ReplicaID, " ", text), fix).OnNode(v.ReplicaID))
		}
		silent := now-v.LastFetchTimestamp > voterPatience.Milliseconds()
		reportsItself := slices.ContainsFunc(ofNodes, func(f Finding) bool {
			return f.Kind == findings.Quorum && f.Problem && f.Node != nil && *f.Node == v.ReplicaID
		})
		switch {
		case balancer.Replaced(q, v) && reportsItself:
		case balancer.Replaced(q, v):
			add(true, "runs with a new metadata directory, so it is an observer and cannot vote",
				fmt.Sprint("run quire cluster add-voter ", v.ReplicaID))
		case silent && view.Runs(v.ReplicaID):
			add(true, fmt.Sprintf("runs, but does not answer the active controller %d; %s", q.LeaderID, majority),
				"check its metadata disk, and the network between the controller listeners; stop no other voter meanwhile")
		case silent:
			planned := slices.Contains(maintenance, v.ReplicaID)
			add(!planned, "is down; "+majority, reviveFix(view, "voter", v.ReplicaID)+"; stop no other voter meanwhile")
		case v.LogEndOffset < q.HighWatermark && now-v.LastCaughtUpTimestamp > voterPatience.Milliseconds():
			add(false, fmt.Sprintf("is %d metadata records behind", q.HighWatermark-v.LogEndOffset),
				"check its network, and the free space and latency of its metadata disk")
		}
	}
	return all
}
