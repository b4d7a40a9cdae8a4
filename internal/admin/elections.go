package admin

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"sync"

	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/metadata/history"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire/peer"
)

// An ElectionsReport is the answer of /elections. It is about the partitions without a leader.
type ElectionsReport struct {
	Elections []logelection.Status `json:"elections"`
	// Total is the number of elections, including those beyond the limit.
	Total int `json:"total"`
	// NotCompared are the other partitions without a leader, up to the limit. Their logs are not compared, because they have
	// only one replica, or a replica on a broker that runs Kafka.
	NotCompared []string `json:"notCompared"`
	// Unknown says why the controller has not listed the elections, and is empty if it has.
	Unknown string `json:"unknown,omitempty"`
}

// Elections asks the active controller for the open elections of a topic, or of all topics if topic is empty.
// The elections of internal topics come last, so that their many partitions do not use up the limit.
func (a *Server) Elections(ctx context.Context, topic string, limit int) ElectionsReport {
	return a.electionsIn(ctx, &health.View{Image: a.node.Image()}, topic, limit)
}

// electionsIn is Elections for a view. If the view already lacks an active controller, it does not wait for one.
func (a *Server) electionsIn(ctx context.Context, view *health.View, topic string, limit int) ElectionsReport {
	report := ElectionsReport{Elections: []logelection.Status{}, NotCompared: []string{}}
	img := view.Image
	internal := 0
	for t := range img.Topics() {
		for n, p := range t.Partitions {
			switch {
			case p.Leader >= 0, topic != "" && t.Name != topic:
			case img.ComparesLogs(p.Replicas):
				report.Total++
				if IsInternal(t.Name) {
					internal++
				}
			case len(report.NotCompared) < limit:
				report.NotCompared = append(report.NotCompared, fmt.Sprintf("%s-%d", t.Name, n))
			}
		}
	}
	if report.Total == 0 {
		return report
	}
	if view.Outdated != nil {
		report.Unknown = describeOutdated(view)
		return report
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	resp, err := a.node.Elections(ctx, logelection.Query{Topic: topic, Limit: min(limit, math.MaxInt-internal) + internal})
	if err != nil {
		report.Unknown = peer.Explain(err)
		return report
	}
	report.Total = resp.Total
	elections := internalLast(resp.Elections, func(e logelection.Election) string { return e.Topic })
	for _, e := range elections[:min(limit, len(elections))] {
		report.Elections = append(report.Elections, e.Status())
	}
	return report
}

func (a *Server) showElections(w http.ResponseWriter, r *http.Request) {
	topic := r.FormValue("topic")
	limit := math.MaxInt
	if topic != "" {
		if img, _, _ := a.requestedTopic(w, r); img == nil {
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

// openElections are the elections of a topic, or of all topics.
type openElections struct {
	byPartition map[storage.TopicPartition]*logelection.Status
	unknown     string // as in ElectionsReport
}

// electionsOnDemand returns a function that asks the controller when it is first called, and then keeps the result.
func (a *Server) electionsOnDemand(ctx context.Context, view *health.View, topic string) func() openElections {
	return sync.OnceValue(func() openElections {
		report := a.electionsIn(ctx, view, topic, math.MaxInt)
		open := openElections{byPartition: map[storage.TopicPartition]*logelection.Status{}, unknown: report.Unknown}
		for i, e := range report.Elections {
			open.byPartition[storage.TopicPartition{Topic: e.Topic, Partition: e.Partition}] = &report.Elections[i]
		}
		return open
	})
}

// offlineState says why a replica of a partition without a leader is offline. The metadata cannot distinguish a replica on a failed
// disk from one that is held back because its log has lost records. The election can.
func (o openElections) offlineState(tp storage.TopicPartition, broker int32) string {
	if o.unknown != "" {
		return stateOfflineUnknown
	}
	if election := o.byPartition[tp]; election != nil {
		if log := election.Replica(broker).Log; log != nil && log.Lost {
			return stateHeldBack
		}
	}
	return history.Disk
}

// showLeaders answers /explain/leader. It asks the controller once, and only if a partition has no leader.
func (a *Server) showLeaders(w http.ResponseWriter, r *http.Request) {
	open := a.electionsOnDemand(r.Context(), &health.View{Image: a.node.Image()}, r.FormValue("topic"))
	a.explainWithNotes(leaderKeys, func(tp storage.TopicPartition) (any, error) {
		img := a.node.Image()
		t := img.Topic(tp.Topic)
		if t == nil || int(tp.Partition) >= len(t.Partitions) {
			return nil, errNoLog
		}
		report := a.LeaderReport(img, t, tp)
		if report.Leader >= 0 {
			return report, nil
		}
		report.OpenElection, report.OpenElectionUnknown = open().byPartition[tp], open().unknown
		for i, replica := range report.Replicas {
			if replica.State == history.Disk {
				report.Replicas[i].State = open().offlineState(tp, replica.Broker)
			}
		}
		return report, nil
	}, a.noteOutdated)(w, r)
}
