package admin

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

// The values of PowerCutReport.Loses.
const (
	LosesNothing = "nothing"
	LosesRecords = "records"
	LosesUnknown = "unknown"
)

// powerCutTopicsMax bounds the topics that a PowerCutReport names.
const powerCutTopicsMax = 100

// A PowerCutReport is the answer of /cluster/power-cut. It says which acknowledged records a power cut of all nodes may lose.
type PowerCutReport struct {
	// Loses is LosesRecords if any topic is known to be at risk, even if others are unknown.
	Loses string `json:"loses"`
	// Topics have a replica that acknowledges records before an fsync. Internal topics come last.
	Topics []string `json:"topics,omitempty"`
	// TopicCount is the number of such topics, including those beyond powerCutTopicsMax.
	TopicCount int `json:"topicCount"`
	// Brokers are the brokers that have such replicas.
	Brokers []int32 `json:"brokers,omitempty"`
	// NewTopicsAtRisk is set if a broker's defaults would put a topic without flush settings at risk.
	NewTopicsAtRisk bool `json:"newTopicsAtRisk"`
	// Unknown says what the report leaves out, and is empty if it is complete.
	Unknown []string `json:"unknown,omitempty"`
}

// A flushReport is the answer of /cluster/flush. Each broker makes its own, because no other node knows its static settings.
type flushReport struct {
	// AtRisk are the topics with a replica on this broker that acknowledges records before an fsync.
	AtRisk          []string `json:"atRisk"`
	NewTopicsAtRisk bool     `json:"newTopicsAtRisk"`
}

func (a *Server) flushReport(img *metadata.Image) flushReport {
	const newTopic = "" // no topic has this name, so only the defaults apply
	report := flushReport{AtRisk: []string{}, NewTopicsAtRisk: !a.node.Durable(img, newTopic)}
	for t := range img.Topics() {
		if hasReplicaOn(t, a.node.ID) && !a.node.Durable(img, t.Name) {
			report.AtRisk = append(report.AtRisk, t.Name)
		}
	}
	return report
}

func hasReplicaOn(t *metadata.Topic, broker int32) bool {
	for _, p := range t.Partitions {
		if slices.Contains(p.Replicas, broker) {
			return true
		}
	}
	return false
}

// showFlush answers /cluster/flush. It first waits for the metadata offset in the query,
// so that the response covers every topic that the asking node knows.
func (a *Server) showFlush(w http.ResponseWriter, r *http.Request) {
	if text := r.FormValue("offset"); text != "" {
		offset, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			http.Error(w, fmt.Sprintf("offset: %q is not a metadata offset", text), http.StatusBadRequest)
			return
		}
		if err := a.views.awaitMetadata(r.Context(), metadata.Offset(offset)); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
	}
	writeJSON(w, a.flushReport(a.views.reportImage()))
}

// flushReports returns the reports of the brokers that answer.
func (a *Server) flushReports(r *http.Request, view *health.View) map[int32]flushReport {
	img := view.Image
	reports := map[int32]flushReport{}
	if img.Broker(a.node.ID) != nil {
		reports[a.node.ID] = a.flushReport(img)
	}
	flush := routeRequest(r.Context(), "/cluster/flush", url.Values{"offset": {fmt.Sprint(int64(img.Offset()))}})
	for _, got := range ask[flushReport](a.peers, flush, a.peers.balancingPeers(r, view), nil) {
		if got.Err == nil {
			reports[got.From] = got.Value
		}
	}
	return reports
}

// silentBrokers returns the brokers that are registered or have a replica, and have not reported.
func silentBrokers(img *metadata.Image, reports map[int32]flushReport) []int32 {
	silent := map[int32]bool{}
	for b := range img.Brokers() {
		silent[b.ID] = true
	}
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				silent[id] = true
			}
		}
	}
	for id := range reports {
		delete(silent, id)
	}
	return slices.Sorted(maps.Keys(silent))
}

func (a *Server) showPowerCut(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, a.powerCut(r, a.views.awaitView(r.Context(), isLocal(r))))
}

func (a *Server) powerCut(r *http.Request, view *health.View) PowerCutReport {
	session := acl.FromContext(r.Context())
	seesAll := seesEverything(session)
	mayRead := func(topic string) bool { return seesAll || session.Has(acl.DescribeConfigs, acl.Topic, topic) }
	report := powerCutReport(view.Image, a.flushReports(r, view), mayRead)
	if view.Outdated != nil {
		cause := "the active controller does not answer"
		if view.Behind {
			cause = view.Outdated.Error()
		}
		report.Unknown = append(report.Unknown, cause)
		if report.Loses == LosesNothing {
			report.Loses = LosesUnknown
		}
	}
	return report
}

// powerCutReport joins the brokers' reports. One replica without fsync puts a topic at risk, since it may be the only one in sync.
func powerCutReport(img *metadata.Image, reports map[int32]flushReport, mayRead func(topic string) bool) PowerCutReport {
	var report PowerCutReport
	atRisk := map[string]bool{}
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		report.NewTopicsAtRisk = report.NewTopicsAtRisk || reports[id].NewTopicsAtRisk
		hasRisk := false
		for _, topic := range reports[id].AtRisk {
			if mayRead(topic) {
				atRisk[topic] = true
				hasRisk = true
			}
		}
		if hasRisk {
			report.Brokers = append(report.Brokers, id)
		}
	}
	topics := internalLast(slices.Sorted(maps.Keys(atRisk)), func(topic string) string { return topic })
	report.Topics = topics[:min(len(topics), powerCutTopicsMax)]
	report.TopicCount = len(topics)

	silent := silentBrokers(img, reports)
	if kafkas := slices.DeleteFunc(slices.Clone(silent), func(id int32) bool { return !img.RunsKafka(id) }); len(kafkas) > 0 {
		report.Unknown = append(report.Unknown,
			"Kafka runs on "+units.Nodes("broker", kafkas)+", and by default acknowledges records without an fsync")
	}
	silent = slices.DeleteFunc(silent, img.RunsKafka)
	switch {
	case len(silent) == 1:
		report.Unknown = append(report.Unknown, fmt.Sprintf("broker %d did not report its flush settings", silent[0]))
	case len(silent) > 1:
		report.Unknown = append(report.Unknown, fmt.Sprintf("brokers %s did not report their flush settings", units.JoinIDs(silent, ", ")))
	}
	var hiddenTopics int64
	for t := range img.Topics() {
		if !mayRead(t.Name) {
			hiddenTopics++
		}
	}
	if hiddenTopics > 0 {
		report.Unknown = append(report.Unknown, "you lack DescribeConfigs on "+units.Count(hiddenTopics, "topic"))
	}

	switch {
	case report.TopicCount > 0:
		report.Loses = LosesRecords
	case len(report.Unknown) > 0:
		report.Loses = LosesUnknown
	default:
		report.Loses = LosesNothing
	}
	return report
}
