package node

import (
	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/wire"
)

// workOf returns the source of what a broker has done since its start. Nodes on a simulated network share one process, and its clock.
func workOf(server *wire.Server, replicas *replica.Manager, simulated bool) func() (fitness.Work, error) {
	return func() (work fitness.Work, err error) {
		if !simulated {
			work, err = liveness.ProcessWork()
		}
		sent, received := server.Traffic()
		work[fitness.SentBytes], work[fitness.ReceivedBytes] = sent, received+replicas.FetchedBytes()
		return work, err
	}
}
