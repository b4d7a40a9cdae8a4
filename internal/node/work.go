package node

import (
	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/cluster/liveness"
)

// work returns what the broker has done since its start.
func (h *services) work() (total fitness.Work, err error) {
	if h.net.dial == nil { // nodes on a simulated network share one process
		total, err = liveness.ProcessWork()
	}
	sent, received := h.server.Traffic()
	uploaded, downloaded := h.broker.tiered.Traffic()
	total[fitness.SentBytes] = sent + uploaded
	total[fitness.ReceivedBytes] = received + downloaded + h.broker.replicas.FetchedBytes()
	total[fitness.ReplicatedBytes] = h.broker.replicas.ReplicatedBytes()
	return total, err
}
