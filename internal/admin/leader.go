package admin

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/history"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

var leaderKeys = []string{"min.insync.replicas", "unclean.leader.election.enable"}

// A LeaderReport is the report of /explain/leader.
type LeaderReport struct {
	Partition   string          `json:"partition"`
	Leader      int32           `json:"leader"` // -1: none
	LeaderEpoch storage.Epoch   `json:"leaderEpoch"`
	Election    *history.Event  `json:"election,omitempty"` // nil if it is older than the history
	ISR         []int32         `json:"isr"`
	MinISR      int             `json:"minIsr"`
	Replicas    []ReplicaReport `json:"replicas"`
	History     history.Events  `json:"history"`
	// OpenElection is set while the partition has no leader and its logs are compared. If the controller could not be asked,
	// OpenElectionUnknown says why.
	OpenElection        *logelection.Status `json:"openElection,omitempty"`
	OpenElectionUnknown string              `json:"openElectionUnknown,omitempty"`
}

// A ReplicaReport describes one replica. Only the leader knows its progress.
type ReplicaReport struct {
	Broker    int32          `json:"broker"`
	InSync    bool           `json:"inSync"`
	Eligible  bool           `json:"eligibleLeader"` // in the ELR
	Departure *history.Event `json:"departure,omitempty"`
	State     string         `json:"state,omitempty"` // what keeps it out of the ISR now
	LogEnd    storage.Offset `json:"logEndOffset"`    // -1: unknown
	Lag       int64          `json:"lag"`
	LastFetch int64          `json:"lastFetch,omitempty"` // ms
}

// LeaderReport describes the replicas of a partition of t.
func (a *Server) LeaderReport(img *metadata.Image, t *metadata.Topic, tp storage.TopicPartition) LeaderReport {
	p := t.Partitions[tp.Partition]
	events := a.node.History.Of(img, t, tp.Partition)
	report := LeaderReport{
		Partition: tp.String(), Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, ISR: append([]int32{}, p.ISR...),
		MinISR: min(a.node.MinISR(img, t.Name), len(p.Replicas)), History: events,
	}
	if e := events.Election(); e != nil && e.Broker == p.Leader {
		report.Election = e
	}
	followers, end := followerProgress(a.node.Replicas.Partition(tp.Topic, tp.Partition))
	for _, id := range p.Replicas {
		r := ReplicaReport{Broker: id, InSync: slices.Contains(p.ISR, id), Eligible: slices.Contains(p.ELR, id), LogEnd: -1}
		if !r.InSync {
			r.Departure = events.Departure(id)
			r.State = replicaState(img, p, id)
		}
		if id == p.Leader {
			r.LogEnd = end
		}
		for _, f := range followers {
			if f.ID == id && f.LogEnd >= 0 {
				r.LogEnd = f.LogEnd
				r.Lag = int64(max(end-f.LogEnd, 0))
				r.LastFetch = f.LastFetch.UnixMilli()
			}
		}
		report.Replicas = append(report.Replicas, r)
	}
	return report
}

// followerProgress returns the followers and the log end offset of a partition. If p is nil, or this broker does not lead it,
// it returns nil and -1.
func followerProgress(p *replica.Partition) ([]replica.Follower, storage.Offset) {
	if p != nil {
		if bounds, notLeader := p.Bounds(); notLeader == nil {
			return p.Followers(), bounds.End
		}
	}
	return nil, -1
}

// States of a usable replica outside the ISR.
const (
	stateBehind     = "behind the leader"
	stateAdding     = "being added by a reassignment"
	stateIneligible = "running, but it may lack committed records"
	stateHeldBack   = "running, but its log has lost records"

	stateOfflineUnknown = "its disk has failed or its log has lost records; the controller did not say which"
)

// replicaState says why a replica is not in the ISR.
func replicaState(img *metadata.Image, p *metadata.Partition, broker int32) string {
	switch cause := history.Unavailable(img, p, broker); {
	case cause != "":
		return cause
	case p.Leader < 0:
		return stateIneligible
	case slices.Contains(p.Adding, broker):
		return stateAdding
	}
	return stateBehind
}

// noteOutdated adds a note to each report of /explain/leader if there is no active controller, since its ISR may then be outdated.
func (a *Server) noteOutdated(r *http.Request, t *metadata.Topic, all []explanation) {
	if isLocal(r) || a.node.Quorum.Status().Load().Leader >= 0 {
		return
	}
	view := a.views.view(r.Context())
	for i := range all {
		e := &all[i]
		notes := []string{"there is no active controller, so the leader and the ISR are the last known ones"}
		for _, id := range t.Partitions[e.Partition].ISR {
			if view.Silent(id) {
				notes = append(notes, fmt.Sprintf("broker %d does not answer, which blocks writes with acks=all", id))
			}
		}
		if e.Note != "" {
			notes = append(notes, e.Note)
		}
		e.Note = strings.Join(notes, "; ")
	}
}
