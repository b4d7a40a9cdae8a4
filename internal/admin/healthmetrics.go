package admin

import (
	"context"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/cluster/balancer"
)

var (
	findingsDesc = prometheus.NewDesc("quire_findings",
		"Findings of this node, by `kind`. The active controller adds those about the cluster, or each node while there is none.",
		[]string{"kind"}, nil)
	findingDesc = prometheus.NewDesc("quire_finding",
		"The same findings by their subject, and by `level`: problem or warning. Labels that do not apply are empty.",
		[]string{"kind", "level", "node", "directory", "topic", "group"}, nil)
	checkedDesc = prometheus.NewDesc("quire_findings_complete",
		"1 if this node has checked all its logs and groups; 0 while `quire_findings` may lack some.", nil, nil)
	survivesDesc = prometheus.NewDesc("quire_survivable_failures",
		"Node failures that the `quorum`, `writes` and `records` survive; negative if unavailable. Served with the cluster's findings.",
		[]string{"of"}, nil)
	stallDesc = prometheus.NewDesc("quire_commit_stall_seconds",
		"The longest time for which a partition that this broker leads has waited for a follower without committing a record.", nil, nil)
	unreportedDesc = prometheus.NewDesc("quire_unreported_nodes",
		"Nodes in service that did not report their disks, so that `quire_survivable_failures` assumes that those work. Served with it.",
		nil, nil)
)

// collectHealth exports the entries of /health as metrics. While there is an active controller, each finding is exported by one node,
// so their sum over all nodes is the cluster's.
func (a *Server) collectHealth(ch chan<- prometheus.Metric, view *health.View) {
	all := a.checks.nodeFindings()
	reportsForCluster := view.Quorum != nil || view.Outdated != nil // this node is the active controller, or there is none
	if reportsForCluster {
		all = append(all, a.clusterFindings(context.Background(), view, all)...)
		if !view.Behind {
			collectTolerance(ch, view.Tolerance(all))
			ch <- constMetric(unreportedDesc, prometheus.GaugeValue, float64(len(view.Unreported())))
		}
	}
	var stalledFor time.Duration
	if stall, found := a.node.Replicas.LongestStall(); found {
		stalledFor = time.Since(stall.Since)
	}
	ch <- constMetric(stallDesc, prometheus.GaugeValue, stalledFor.Seconds())
	collectLosses(ch, view.Image)
	byKind := map[findings.Kind]int{}
	bySubject := map[[6]string]int{} // by the labels of findingDesc
	for _, f := range all {
		byKind[f.Kind] += 1 + f.Omitted
		level := health.LevelOf(f)
		node := ""
		if f.Node != nil {
			node = strconv.Itoa(int(*f.Node))
		}
		if level != health.Unknown {
			bySubject[[6]string{string(f.Kind), string(level), node, f.Directory, f.Topic, f.Group}]++
		}
	}
	for _, kind := range findings.Kinds {
		ch <- constMetric(findingsDesc, prometheus.GaugeValue, float64(byKind[kind]), string(kind))
	}
	for labels, count := range bySubject {
		ch <- constMetric(findingDesc, prometheus.GaugeValue, float64(count), labels[:]...)
	}
	ch <- constMetric(checkedDesc, prometheus.GaugeValue, float64(oneIf(byKind[findings.Pending] == 0)))
}

func collectTolerance(ch chan<- prometheus.Metric, t balancer.Tolerance) {
	ch <- constMetric(survivesDesc, prometheus.GaugeValue, float64(t.Quorum), "quorum")
	if t.Records != nil {
		ch <- constMetric(survivesDesc, prometheus.GaugeValue, float64(t.Writes.Failures), "writes")
		ch <- constMetric(survivesDesc, prometheus.GaugeValue, float64(t.Records.Failures), "records")
	}
}
