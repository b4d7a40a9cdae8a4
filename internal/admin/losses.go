package admin

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/metadata"
)

var lossesDesc = prometheus.NewDesc("quire_unacknowledged_losses",
	"Losses of records that no operator has acknowledged, by `topic`, which is empty for the whole cluster. Every node serves all of them.",
	[]string{"topic"}, nil)

// A LossReport is the answer of /losses.
type LossReport struct {
	Losses []metadata.StoredLoss `json:"losses"` // oldest first
}

func (a *Server) showLosses(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, LossReport{Losses: append([]metadata.StoredLoss{}, a.node.Image().Losses()...)})
}

// collectLosses exports the unacknowledged losses. Every node does so, because the active controller may run a release without them.
func collectLosses(ch chan<- prometheus.Metric, img *metadata.Image) {
	byTopic := map[string]int{"": 0}
	for _, l := range metadata.Incidents(img.Losses()) {
		if !l.Acknowledged {
			byTopic[l.Topic]++
		}
	}
	for topic, count := range byTopic {
		ch <- constMetric(lossesDesc, prometheus.GaugeValue, float64(count), topic)
	}
}
