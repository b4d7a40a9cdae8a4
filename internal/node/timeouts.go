package node

import (
	"log/slog"
	"time"

	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/wire/peer"
)

func (c *configuration) quorumTimers() quorum.Timers {
	return quorum.Timers{Fetch: c.Quorum.FetchTimeout, Election: c.Quorum.ElectionTimeout}
}

func (c *configuration) pingTimeout() liveness.Timeout {
	return liveness.Timeout(c.Broker.PingTimeout)
}

// keepsLag reports whether an operator has decided how long leaders wait for a follower.
func (c *configuration) keepsLag() bool {
	return c.fileLayers().Of("replica.lag.time.max.ms").Source != config.Default
}

// Timeouts returns the values that a node with these properties uses for the settings whose default differs from Kafka's.
func Timeouts(properties map[string]string) map[string]time.Duration {
	c := newConfiguration(slog.New(slog.DiscardHandler), properties)
	timers := c.quorumTimers().InEffect()
	dialer := peer.Dialer{Silence: c.Quorum.RequestTimeout, ConnectTimeout: c.Network.ConnectTimeout}
	return map[string]time.Duration{
		"controller.quorum.fetch.timeout.ms":    timers.Fetch,
		"controller.quorum.election.timeout.ms": timers.Election,
		"socket.connection.setup.timeout.ms":    dialer.SetupTimeout(),
	}
}
