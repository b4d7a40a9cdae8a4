package node

import (
	"time"

	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/wire/peer"
)

func (n *Node) quorumTimers() quorum.Timers {
	return quorum.Timers{Fetch: n.cfg.Quorum.FetchTimeout, Election: n.cfg.Quorum.ElectionTimeout}
}

// Timeouts returns the values that a node with these properties uses for the settings whose default differs from Kafka's.
func Timeouts(properties map[string]string) map[string]time.Duration {
	n := &Node{}
	n.configure(properties)
	timers := n.quorumTimers().InEffect()
	dialer := peer.Dialer{Silence: n.cfg.Quorum.RequestTimeout, ConnectTimeout: n.cfg.Network.ConnectTimeout}
	return map[string]time.Duration{
		"controller.quorum.fetch.timeout.ms":    timers.Fetch,
		"controller.quorum.election.timeout.ms": timers.Election,
		"socket.connection.setup.timeout.ms":    dialer.SetupTimeout(),
	}
}
