package node

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A node does not start beside a broker that runs a release before metadata.OldestPeerRelease. The metadata says which brokers may, but
// they may have stopped or been upgraded since. So the node sends them a request that those releases do not know.

const releaseCheckTimeout = 3 * time.Second

// refuseOlderBrokers asks the brokers that may be too old.
func (d *formattedDirs) refuseOlderBrokers(ctx context.Context, img *metadata.Image) error {
	ctx, cancel := context.WithTimeout(ctx, releaseCheckTimeout)
	defer cancel()
	checks, ctx := errgroup.WithContext(ctx)
	for b := range img.Brokers() {
		if b.ID == d.id || !metadata.TooOld(b.Features) {
			continue
		}
		for _, e := range b.Endpoints {
			if e.Listener == d.cfg.fileLayers().InterBrokerListener() {
				dialer := d.net.dialer(d.net.atBrokers, d.identity, metadata.Empty)
				checks.Go(func() error { return checkRelease(ctx, dialer, peer.Address(e.Host, e.Port)) })
			}
		}
	}
	return checks.Wait()
}

// checkRelease fails if the broker at an address runs a release that is too old. Kafka passes, and so does a broker that does not answer
// or does not accept this node's requests.
func checkRelease(ctx context.Context, dialer *peer.Dialer, address string) error {
	conn, err := dialer.Connect(ctx, address)
	if err != nil {
		return nil
	}
	_, status, err := private.ReadAdminResponse(conn.Request(ctx, private.AdminRequest("/clients", url.Values{"local": {"true"}})))
	conn.Close()
	if err != nil || status != http.StatusNotFound {
		return nil
	}
	return fmt.Errorf("the node at %s runs a release of Quire before %s, which cannot run beside this one: "+
		"upgrade all nodes to %[2]s first, or stop all nodes and then start them all with this release",
		address, metadata.OldestPeerRelease)
}
