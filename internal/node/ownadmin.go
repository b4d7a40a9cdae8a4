package node

import (
	"crypto/rand"
	"fmt"
	"math"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/memnet"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// ownListenerName has a space, so that no configured listener can have it.
const ownListenerName = "in process"

// An ownListener is in memory, so only this process reaches it. It opens at its first use, and closes with the broker's listeners.
type ownListener struct {
	open       sync.Once
	network    memnet.Network
	properties client.Properties
	err        error
}

// Admin returns a client of this broker that works whatever its listeners demand. It sees no other broker. It acts as the first user
// of super.users, whom the controllers know too, or else as ANONYMOUS. The caller closes it.
func (n *Node) Admin() (*client.Admin, error) {
	own := &n.services.own
	own.open.Do(func() { own.properties, own.err = n.services.openOwnListener() })
	if own.err != nil {
		return nil, own.err
	}
	a, err := client.NewAdmin(client.Unobserved, own.properties, "")
	if err != nil {
		return nil, err
	}
	overSockets := a.Client
	defer overSockets.Close()
	a.WatchSilence(a.APITimeout)
	a.Dial = own.network.DialContext
	a.Client, err = kgo.NewClient(append(overSockets.Opts(), kgo.Dialer(a.Dial))...)
	return a, err
}

// openOwnListener returns the properties of its client. The listener also has SCRAM, so that the client can test a user's password.
func (h *services) openOwnListener() (client.Properties, error) {
	l, err := h.own.network.Listen("tcp", ":0")
	if err != nil {
		return nil, err
	}
	user, password := firstUser(h.cfg.Security.SuperUsers), rand.Text()
	login := &wire.Login{TokenBytesMax: math.MaxUint16, Mechanisms: []auth.Mechanism{
		auth.NewPlain(map[string]string{user: password}),
		h.net.scram(auth.ScramSHA256, h.net.committed), h.net.scram(auth.ScramSHA512, h.net.committed),
	}}
	go func() {
		if err := h.server.Serve(wire.Listener{Name: ownListenerName, Listener: l, Login: login}); err != nil {
			h.log.Error("a listener failed", "listener", ownListenerName, "error", err)
		}
	}()
	return client.Properties{
		"bootstrap.servers": l.Addr().String(), "client.id": peer.ClientID(h.id),
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
		"sasl.jaas.config": fmt.Sprintf("org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;",
			user, password),
	}, nil
}

func firstUser(superUsers string) string {
	for principal := range strings.SplitSeq(superUsers, ";") {
		if name, isUser := strings.CutPrefix(strings.TrimSpace(principal), "User:"); isUser {
			return name
		}
	}
	return auth.Anonymous.Name
}
