package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A node does not start beside one that runs a release before metadata.OldestPeerRelease. The metadata says which nodes may, but they
// may have stopped or been upgraded since. So the node sends them a request that those releases do not know.

const (
	releaseCheckTimeout = 3 * time.Second
	// releaseChecks is how many connections must show it, because one may break for another reason.
	releaseChecks = 3
)

// refuseOlderNodes asks the nodes that may be too old. A new node has no metadata, and asks the controller that it has reached.
func (d *formattedDirs) refuseOlderNodes(ctx context.Context, stored metalog.Contents, reached string) error {
	img := stored.Image
	ctx, cancel := context.WithTimeout(ctx, releaseCheckTimeout)
	defer cancel()
	checks, ctx := errgroup.WithContext(ctx)
	check := func(dialer *peer.Dialer, address string) {
		checks.Go(func() error { return d.checkRelease(ctx, dialer, address) })
	}
	anyTooOld := false
	for c := range img.Controllers() {
		removed := len(stored.Voters.Members) > 0 && !slices.ContainsFunc(stored.Voters.Members, func(v kmeta.QuorumVoter) bool {
			return v.VoterID == c.ID
		})
		anyTooOld = anyTooOld || (metadata.TooOld(c.Features) && !removed)
	}
	for b := range img.Brokers() {
		if !metadata.TooOld(b.Features) {
			continue
		}
		anyTooOld = true
		for _, e := range b.Endpoints {
			if b.ID != d.id && e.Listener == d.cfg.fileLayers().InterBrokerListener() {
				check(d.net.dialer(d.net.atBrokers, d.identity, metadata.Empty), peer.Address(e.Host, e.Port))
			}
		}
	}
	for _, address := range d.cfg.otherControllers(stored.Voters) {
		if anyTooOld || (address == reached && img.MetadataVersion() <= 0) {
			check(d.controllerDialer, address)
		}
	}
	return checks.Wait()
}

// checkRelease fails if the node at an address runs a release that is too old. A node that does not answer passes.
func (d *formattedDirs) checkRelease(ctx context.Context, dialer *peer.Dialer, address string) error {
	for range releaseChecks {
		conn, err := dialer.Connect(ctx, address)
		if err != nil {
			return nil
		}
		tooOld := d.answersAsOlderRelease(ctx, conn)
		if conn.Close(); !tooOld {
			return nil
		}
	}
	return fmt.Errorf("the node at %s runs a release of Quire before %s, which cannot run beside this one: "+
		"upgrade all nodes to %[2]s first, or stop all nodes and then start them all with this release",
		address, metadata.OldestPeerRelease)
}

// answersAsOlderRelease is false for Kafka, and for a node that does not accept this one's requests.
func (d *formattedDirs) answersAsOlderRelease(ctx context.Context, conn *peer.Conn) bool {
	if conn.Serves(kmsg.Metadata) {
		_, status, err := private.ReadAdminResponse(conn.Request(ctx, private.AdminRequest("/clients", url.Values{"local": {"true"}})))
		return err == nil && status == http.StatusNotFound
	}
	fetch := kmsg.NewPtrFetchRequest()
	fetch.ClusterID = &d.clusterID
	resp, err := fetch.RequestWith(ctx, conn)
	if err != nil || conn.Serves(kmsg.Vote) {
		return false
	}
	if resp.ErrorCode == kerr.ClusterAuthorizationFailed.Code || resp.ErrorCode == kerr.InconsistentClusterID.Code {
		return false
	}
	_, err = conn.Request(ctx, &private.Message{APIKey: private.LimitsKey, Body: []byte("{}")})
	return errors.Is(err, io.EOF)
}
