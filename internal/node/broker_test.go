package node

import (
	"testing"

	"github.com/quire-log/quire/internal/metadata"
)

// A node can be the active controller, and ask other brokers where their logs end, before its own broker has loaded.
func TestRequestsToBrokersHaveAnImageFromTheStart(t *testing.T) {
	b := newBroker(&shared{net: &network{}}, TestHooks{})
	if b.net.brokerDialer.Image() == nil {
		t.Fatal("a request before the broker has loaded would panic")
	}
	loaded := new(metadata.Image)
	b.newest.Store(loaded)
	if b.net.brokerDialer.Image() != loaded {
		t.Error("requests do not follow the newest image")
	}
}
