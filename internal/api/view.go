package api

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
)

// A view is an image as a client of one listener sees it.
type view struct {
	node     *Node
	img      *metadata.Image
	listener string
	// host and port are where the client reaches this node, looked up once for all partitions. here is false if it has no such address.
	host string
	port int32
	here bool
	// outdated makes the view show this broker as fenced, so that the client asks another one.
	outdated bool
	borrowed map[kmeta.TopicIDPartition]*kmsg.MetadataResponseTopicPartition // see borrowLeaders
	// existing are the topics that the lending broker has, also those that the image lacks.
	existing map[string]bool
}

// view returns the image as the client of a connection sees it. If this node advertises no address, the client is given the one
// that it has connected to.
func (n *Node) view(img *metadata.Image, c *wire.Conn) view {
	v := view{node: n, img: img, listener: c.Listener()}
	v.host, v.port, v.here = n.Advertised(c)
	v.outdated = n.Outdated != nil && n.Outdated()
	return v
}

// serves reports whether clients may be sent to a broker, which may be nil.
func (v *view) serves(b *metadata.Broker) bool {
	return b != nil && !b.Fenced && !(v.outdated && b.ID == v.node.ID)
}

// staleAnswersMax is how often a connection gets metadata that may send its client to the wrong broker.
const staleAnswersMax = 2

var errStale = errors.New("this broker's metadata may be outdated, so the client should ask another broker")

// reply answers a request for leaders or coordinators. A client keeps asking the broker to which it is connected, so
// repeated stale answers close the connection.
func (v *view) reply(c *wire.Conn, resp kmsg.Response) wire.Response {
	stale := v.outdated || (v.borrowed == nil && v.node.CutOff != nil && v.node.CutOff())
	if stale && c.CountStaleAnswer() >= staleAnswersMax {
		return wire.Fail(resp, errStale)
	}
	return wire.Reply(resp)
}

// address returns the address at which a client of the view's listener reaches a broker.
func (v *view) address(b *metadata.Broker) (host string, port int32, ok bool) {
	if b.ID == v.node.ID {
		return v.host, v.port, v.here
	}
	for _, e := range b.Endpoints {
		if strings.EqualFold(e.Listener, v.listener) {
			return e.Host, int32(e.Port), true
		}
	}
	return "", 0, false
}

// adminBroker is the broker that clients take for the controller. Any live one will do, since all forward, but one with late metadata
// may not know the active controller.
func (v *view) adminBroker() int32 {
	if v.img.Broker(v.node.ID).Active() && !v.outdated && v.borrowed == nil {
		return v.node.ID
	}
	for b := range v.img.Brokers() {
		if b.Active() && b.ID != v.node.ID {
			return b.ID
		}
	}
	return -1
}
