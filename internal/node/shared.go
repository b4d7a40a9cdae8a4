package node

import (
	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/tcpport"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/wire"
)

// shared holds the parts that a node has whatever its roles, and on which the broker and the controller build.
type shared struct {
	*process
	cfg    *configuration
	net    *network
	access *access
	memory *memory.Budget
	quorum *metadataQuorum
	logs   *logdir.Manager // nil until the data directories are open
}

func newShared(o Options, guards *guard.Counter) *shared {
	self := newProcess(o.FS, o.Log, guards)
	cfg := newConfiguration(self, o.Properties)
	s := &shared{process: self, cfg: cfg, access: &access{process: self}}
	s.memory = budgetOf(o, cfg.Network.QueuedBytesMax)
	s.net = &network{process: self, cfg: cfg, access: s.access, listen: o.Listen, tryPort: o.Listen, dial: o.Dial}
	if o.Listen == nil {
		s.net.listen, s.net.tryPort = tcpport.Listen, tcpport.Probe
	}
	s.quorum = &metadataQuorum{process: self, cfg: cfg, net: s.net}
	s.net.committed = s.quorum.committed
	return s
}

// apiNode describes this node to request handlers, which read the metadata from image.
func (s *shared) apiNode(image func() *metadata.Image) *api.Node {
	return &api.Node{
		ID: s.id, ClusterID: s.clusterID, Image: image, Config: s.cfg.internalTopicLayers(), Advertised: s.net.advertised,
		Log: s.log, Authorizer: s.access.authorizer, Audit: s.access.audit, Quotas: s.access.quotas,
		TLS:          api.TLS{Check: s.net.checkTLS, Reload: s.net.reloadTLS},
		KRaftVersion: func() int16 { return s.quorum.Status().Load().Voters.KRaftVersion },
	}
}

// newServer returns a server to which the node's connection limits apply.
func (s *shared) newServer(apis []wire.API, requestBytesMax int32) *wire.Server {
	server := wire.NewServer(apis, wire.Limits{
		RequestBytesMax: requestBytesMax,
		OnLogin:         s.access.auditLogin,
		Memory:          s.memory,
		IsNode:          s.access.isNode,
		IdleMax:         s.cfg.Network.IdleMax,

		SendBufferBytes:    socketBuffer(s.cfg.Network.SendBuffer, sendBuffer, s.log),
		ReceiveBufferBytes: socketBuffer(s.cfg.Network.ReceiveBuffer, receiveBuffer, s.log),
	}, s.loggers.named(loggerWire))
	s.net.servers = append(s.net.servers, server)
	return server
}
