package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A Finding is one entry of /health: something that is wrong, with its cause and its fix.
type Finding = findings.Finding

// SubjectPartitions is the subject of findings about leaders and ISRs.
const SubjectPartitions = "partitions"

const (
	// namesShown is how many partitions or segments a finding names.
	namesShown = 3
	// voterPatience is how long a voter may be silent or behind.
	voterPatience = 3 * time.Second
)

func (a *Server) showHealth(w http.ResponseWriter, r *http.Request) {
	if isLocal(r) {
		writeJSON(w, a.ownFindings(r.Context()))
	} else {
		writeJSON(w, a.Findings(r.Context()))
	}
}

// Health returns a view of the cluster and all its findings.
func (a *Server) Health(ctx context.Context) (*health.View, []Finding) {
	ofNodes := a.startNodeChecks(routeRequest(ctx, "/health", nil))
	view := a.View(ctx)
	return view, a.allFindings(ctx, view, ofNodes())
}

// Findings returns the result of /health.
func (a *Server) Findings(ctx context.Context) []Finding {
	_, all := a.Health(ctx)
	return all
}

// nodeChecks are the results of the nodes that checked themselves in full.
type nodeChecks struct {
	findings []Finding
	complete map[int32]bool // by each node that was asked
}

// startNodeChecks has this node and the unfenced brokers check themselves. The caller must call the result, which waits for them.
func (a *Server) startNodeChecks(r *http.Request) func() nodeChecks {
	checks := nodeChecks{complete: map[int32]bool{a.node.ID: true}}
	var others []scatter.Answer[int32, []Finding]
	var checking sync.WaitGroup
	checking.Go(func() { checks.findings = a.ownFindings(r.Context()) })
	checking.Go(func() { others = ask[[]Finding](a, routeRequest(r.Context(), "/health", nil), a.peers(r), nil) })
	return func() nodeChecks {
		checking.Wait()
		for _, got := range others {
			checks.findings = append(checks.findings, got.Value...)
			checks.complete[got.From] = got.Err == nil
			if got.Err != nil {
				f := findings.NotChecked(fmt.Sprint("the logs, disks and groups of broker ", got.From), got.Err.Error())
				checks.findings = append(checks.findings, f.OnNode(got.From))
			}
		}
		return checks
	}
}

// allFindings adds the findings about the cluster to those of its nodes.
func (a *Server) allFindings(ctx context.Context, view *health.View, checks nodeChecks) []Finding {
	hasBrokerFinding := func(f Finding) bool { return f.Kind == findings.Pending && f.Node != nil && view.Silent(*f.Node) }
	all := slices.DeleteFunc(checks.findings, hasBrokerFinding)
	for _, id := range slices.Sorted(maps.Keys(view.Reports)) {
		if !checks.complete[id] { // a fenced broker, or a controller
			all = append(all, view.Reports[id].Findings...)
		}
	}
	for _, id := range view.Unreported() {
		if complete, asked := checks.complete[id]; complete || !asked { // else a finding says that nothing of it was checked
			all = append(all, unreportedFinding(view.Image, id))
		}
	}
	all = append(all, a.clusterFindings(ctx, view, all)...)
	if a.node.Brokers == nil && view.Image.Broker(a.node.ID) == nil {
		all = append(all, findings.NotChecked("the logs, disks and groups", "this controller has no settings to reach the brokers"))
	}
	return oneWithoutLeader(all)
}

func unreportedFinding(img *metadata.Image, node int32) Finding {
	cause := "it did not report them"
	if !img.NodeHas(node, private.HealthFeature) {
		cause = "it runs Kafka or an earlier release of Quire"
	}
	return findings.NotChecked(fmt.Sprint("the disk writes and the clock of node ", node), cause).OnNode(node)
}

func (a *Server) clusterFindings(ctx context.Context, view *health.View, ofNodes []Finding) []Finding {
	img := view.Image
	return slices.Concat(voterFindings(view, ofNodes), brokerFindings(view), a.partitionFindings(ctx, view), internalTopicFindings(img),
		a.backupFindings(img), findings.DeadLetterTopics(img, a.node.Config(img)), findings.Losses(img.Losses()),
		clockFindings(view), a.restartFindings(view))
}

// restartFindings believes a node that says it stopped cleanly. The last one of a cluster to stop has no controller to record that.
func (a *Server) restartFindings(view *health.View) []Finding {
	streaks := a.node.History.Restarts()
	for i, s := range streaks {
		if view.Reports[s.Node].CleanStart {
			streaks[i].Crashes = 0
		}
	}
	return findings.Restarts(streaks)
}

func clockFindings(view *health.View) []Finding {
	ahead := map[int32]time.Duration{}
	for id, report := range view.Reports {
		ahead[id] = report.ClockAhead
	}
	return findings.Clocks(ahead)
}

func (a *Server) ownFindings(ctx context.Context) []Finding {
	ofStore := make(chan []Finding, 1) // both checks may wait, so they run side by side
	go func() { ofStore <- a.storeFindings(ctx) }()
	all := a.nodeFindings()
	return append(all, <-ofStore...)
}

// oneWithoutLeader keeps one of the findings that every node has while the quorum has no leader. A voter's names the silent voters.
func oneWithoutLeader(all []Finding) []Finding {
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

// quorumProblem returns the finding of a quorum.Problem, whose text includes the fix.
func quorumProblem(node int32, err error) Finding {
	f := findings.New(true, findings.Quorum, fmt.Sprintf("node %d: %v", node, err), "")
	if noLeader, ok := errors.AsType[*quorum.NoLeaderError](err); ok {
		f.NoLeader = findings.NoLeaderOnly
		if len(noLeader.Silent) > 0 {
			f.NoLeader = findings.NoLeaderWithSilentVoters
		}
		return f
	}
	return f.OnNode(node)
}

func abridge(names []string) string {
	if len(names) > namesShown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namesShown], ", "), len(names)-namesShown)
	}
	return strings.Join(names, ", ")
}

func (a *Server) nodeFindings() []Finding {
	ofData := a.dataFindings() // first, because it may wait
	return append(a.immediateFindings(), ofData...)
}

// immediateFindings need no disk, and no lock that is held across I/O. keeps I6
func (a *Server) immediateFindings() []Finding {
	all := []Finding{}
	if err := a.node.Quorum.Problem(); err != nil {
		all = append(all, quorumProblem(a.node.ID, err))
	}
	if corrupt := a.node.Scrub().Unrepaired; len(corrupt) > 0 {
		all = append(all, findings.New(true, findings.Corruption, fmt.Sprintf("broker %d has not repaired %s", a.node.ID, abridge(corrupt)),
			"bring another replica into the ISR; quire explain events shows why the repair failed").OnNode(a.node.ID))
	}
	if diverged := a.node.Scrub().Diverged; len(diverged) > 0 {
		const fix = "replace one replica only: the one that differs from two others, or else the one with the lower epoch. " +
			"Stop its broker, move its directory of the partition out of log.dirs, and start it"
		all = append(all, findings.New(true, findings.Corruption, "replicas have diverged: "+abridge(diverged), fix).OnNode(a.node.ID))
	}
	all = append(all, findings.UnreportedLosses(a.node.ID, a.node.UnreportedLosses())...)
	return append(all, slices.Concat(a.diskFindings(), a.certificateFindings())...)
}

// voterFindings leaves a missing leader to the nodes, which know its cause. They may have checked themselves while it still led.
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
	return append(quorumFindings(view), toleranceFindings(view.Image, view.Quorum)...)
}

func describeOutdated(view *health.View) string {
	if view.Behind {
		return view.Outdated.Error() + ": ask another node"
	}
	return "the active controller does not answer: " + peer.Explain(view.Outdated)
}

func toleranceFindings(img *metadata.Image, q *kmsg.DescribeQuorumResponseTopicPartition) []Finding {
	var now int64 // by the leader's clock
	hosts, votes := map[string]int{}, map[int32]bool{}
	for _, v := range q.CurrentVoters {
		now, votes[v.ReplicaID] = max(now, v.LastFetchTimestamp), true
		if c := img.Controller(v.ReplicaID); c != nil && len(c.Endpoints) > 0 {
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
	observers = slices.Compact(observers) // one that has a new disk is still listed with its former one
	return findings.Voters(len(q.CurrentVoters), observers, hosts)
}

// IsInternal reports whether a topic holds the state of a coordinator or of tiered storage.
func IsInternal(topic string) bool {
	return coordinator.IsInternalTopic(topic) || topic == metadata.RemoteLogMetadataTopic
}

// internalLast returns the items with those of internal topics at the end, and otherwise in their order.
func internalLast[T any](items []T, topicOf func(T) string) []T {
	var others, internal []T
	for _, item := range items {
		if IsInternal(topicOf(item)) {
			internal = append(internal, item)
		} else {
			others = append(others, item)
		}
	}
	return append(others, internal...)
}

func internalTopicFindings(img *metadata.Image) (all []Finding) {
	brokers := len(slices.Collect(img.Brokers()))
	for t := range img.Topics() {
		if IsInternal(t.Name) {
			fewest := brokers
			for _, p := range t.Partitions {
				fewest = min(fewest, len(p.Replicas))
			}
			all = append(all, findings.InternalTopic(t.Name, fewest, brokers)...)
		}
	}
	return all
}

func quorumFindings(view *health.View) (all []Finding) {
	q, maintenance := view.Quorum, view.Image.Operations().Maintenance
	var now int64 // by the leader's clock
	for _, v := range q.CurrentVoters {
		now = max(now, v.LastFetchTimestamp)
	}
	majority := fmt.Sprintf("the quorum needs %d of its %d voters", len(q.CurrentVoters)/2+1, len(q.CurrentVoters))
	for _, v := range q.CurrentVoters {
		add := func(problem bool, text, fix string) {
			all = append(all, findings.New(problem, findings.Quorum, fmt.Sprint("voter ", v.ReplicaID, " ", text), fix).OnNode(v.ReplicaID))
		}
		silent := now-v.LastFetchTimestamp > voterPatience.Milliseconds()
		switch {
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
