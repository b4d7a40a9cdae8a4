package admin

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"sync"

	"github.com/quire-log/quire/internal/metadata/bestlog"
	"github.com/quire-log/quire/internal/storage"
)

// An ElectionsReport is the answer of /elections. It is about the partitions without a leader.
type ElectionsReport struct {
	Elections []bestlog.Status `json:"elections"`
	// Total counts the elections, also those beyond the limit.
	Total int `json:"total"`
	// NotCompared are the other partitions without a leader, up to the limit: they have one replica, or one on a broker that runs Kafka
	// or an earlier release.
	NotCompared []string `json:"notCompared"`
	// Unknown says why the controller has not listed the elections, and is empty if it has.
	Unknown string `json:"unknown,omitempty"`
}

// Elections asks the active controller for the open elections of a topic, or of all topics if it is empty.
func (a *Server) Elections(ctx context.Context, topic string, limit int) ElectionsReport {
	report := ElectionsReport{Elections: []bestlog.Status{}, NotCompared: []string{}}
	img := a.node.Image()
	for t := range img.Topics() {
		for n, p := range t.Partitions {
			switch {
			case p.Leader >= 0, topic != "" && t.Name != topic:
			case img.ComparesLogs(p.Replicas):
				report.Total++
			case len(report.NotCompared) < limit:
				report.NotCompared = append(report.NotCompared, fmt.Sprintf("%s-%d", t.Name, n))
			}
		}
	}
	if report.Total == 0 {
		return report
	}
	ctx, cancel := context.WithTimeout(ctx, peerTimeout/2)
	defer cancel()
	resp, err := a.node.Elections(ctx, bestlog.Query{Topic: topic, Limit: limit})
	if err != nil {
		report.Unknown = err.Error()
		return report
	}
	report.Total = resp.Total
	for _, e := range resp.Elections {
		report.Elections = append(report.Elections, e.Status())
	}
	return report
}

func (a *Server) showElections(w http.ResponseWriter, r *http.Request) {
	topic, limit := r.FormValue("topic"), math.MaxInt
	if topic != "" {
		if img, _, _ := a.askedTopic(w, r); img == nil {
			return
		}
	}
	if text := r.FormValue("limit"); text != "" {
		var err error
		if limit, err = strconv.Atoi(text); err != nil || limit < 0 {
			http.Error(w, fmt.Sprintf("limit: %q is not a number of partitions", text), http.StatusBadRequest)
			return
		}
	}
	writeJSON(w, a.Elections(r.Context(), topic, limit))
}

// showLeaders answers /explain/leader. It asks the controller once, and only if a partition has no leader.
func (a *Server) showLeaders(w http.ResponseWriter, r *http.Request) {
	open := sync.OnceValues(func() (map[int32]*bestlog.Status, string) {
		report, byPartition := a.Elections(r.Context(), r.FormValue("topic"), math.MaxInt), map[int32]*bestlog.Status{}
		for i, e := range report.Elections {
			byPartition[e.Partition] = &report.Elections[i]
		}
		return byPartition, report.Unknown
	})
	a.explain(leaderKeys, func(tp storage.TopicPartition) (any, error) {
		img := a.node.Image()
		t := img.Topic(tp.Topic)
		if t == nil || int(tp.Partition) >= len(t.Partitions) {
			return nil, errNoLog
		}
		report := a.LeaderReport(img, t, tp)
		if report.Leader < 0 {
			elections, unknown := open()
			report.OpenElection, report.OpenElectionUnknown = elections[tp.Partition], unknown
		}
		return report, nil
	})(w, r)
}
