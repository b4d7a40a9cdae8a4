package admin

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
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
		writeJSON(w, a.checks.ownFindings(r.Context()))
	} else {
		writeJSON(w, a.Findings(r.Context()))
	}
}

// Health returns a view of the cluster and all its findings.
func (a *Server) Health(ctx context.Context) (*health.View, []Finding) {
	awaitNodeChecks := a.startNodeChecks(routeRequest(ctx, "/health", nil))
	view := a.views.view(ctx)
	return view, a.allFindings(ctx, view, awaitNodeChecks())
}

// Findings returns the result of /health.
func (a *Server) Findings(ctx context.Context) []Finding {
	_, all := a.Health(ctx)
	return all
}

// nodeChecks are the results of the full self-checks of the nodes.
type nodeChecks struct {
	findings []Finding
	complete map[int32]bool // for each node that was asked, whether it answered
}

// startNodeChecks has this node and the unfenced brokers check themselves.
// The caller must call the returned function, which waits for the results.
func (a *Server) startNodeChecks(r *http.Request) func() nodeChecks {
	checks := nodeChecks{complete: map[int32]bool{a.node.ID: true}}
	var others []scatter.Answer[int32, []Finding]
	var checking sync.WaitGroup
	checking.Go(func() { checks.findings = a.checks.ownFindings(r.Context()) })
	checking.Go(func() {
		others = ask[[]Finding](a.peers, routeRequest(r.Context(), "/health", nil), a.peers.of(r), nil)
	})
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
	// brokerFindings reports a broker that does not answer, so there is no need to say that it was not checked.
	alreadyReported := func(f Finding) bool { return f.Kind == findings.Pending && f.Node != nil && view.WontAnswer(*f.Node) }
	all := slices.DeleteFunc(checks.findings, alreadyReported)
	for _, id := range slices.Sorted(maps.Keys(view.Reports)) {
		if !checks.complete[id] { // a fenced broker or a controller has only its brief report
			all = append(all, view.Reports[id].Findings...)
		}
	}
	for _, id := range view.Unreported() {
		complete, asked := checks.complete[id]
		reportedAsUnchecked := asked && !complete
		if !reportedAsUnchecked {
			all = append(all, unreportedFinding(view.Image, id))
		}
	}
	all = append(all, a.clusterFindings(ctx, view, all)...)
	if a.node.Brokers == nil && view.Image.Broker(a.node.ID) == nil {
		all = append(all, findings.NotChecked("the logs, disks and groups", "this controller has no settings to reach the brokers"))
	}
	return mergeNoLeaderFindings(all)
}

func unreportedFinding(img *metadata.Image, node int32) Finding {
	cause := "it did not report them"
	if !img.HasQuiresRules(node) {
		cause = "it runs Kafka or an earlier release of Quire"
	}
	return findings.NotChecked(fmt.Sprint("the disk writes and the clock of node ", node), cause).OnNode(node)
}

// clusterFindings returns the findings that follow from the metadata and the view. ofNodes are the findings of the nodes' self-checks.
func (a *Server) clusterFindings(ctx context.Context, view *health.View, ofNodes []Finding) []Finding {
	img := view.Image
	return slices.Concat(voterFindings(view, ofNodes), brokerFindings(view), a.partitionFindings(ctx, view), internalTopicFindings(img),
		a.backupFindings(img), findings.Mirrors(img), findings.DeadLetterTopics(img, a.node.Config(img)), findings.Losses(img.Losses()),
		clockFindings(view), a.restartFindings(view), findings.GroupACLs(img))
}

// restartFindings reports the nodes that keep restarting. It counts no crashes for a node that reports a clean start,
// because the last node of a cluster to stop has no controller that could record its shutdown.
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

// abridge joins the first namesShown names, and says how many more there are.
func abridge(names []string) string {
	if len(names) > namesShown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namesShown], ", "), len(names)-namesShown)
	}
	return strings.Join(names, ", ")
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
