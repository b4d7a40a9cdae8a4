package client

import (
	"time"

	"github.com/quire-log/quire/internal/wire/peer"
)

// Peers returns connections for requests that a Kafka client library refuses to send, and the bootstrap servers.
// The caller closes the pool.
func (a *Admin) Peers() (*peer.Pool, []string, error) {
	dialer, servers, err := a.Properties.PeerDialer()
	if err != nil {
		return nil, nil, err
	}
	dialer.Silence = 30 * time.Second // the default is for the nodes of one cluster
	return peer.NewPool(dialer), servers, nil
}
