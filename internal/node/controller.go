package node

import (
	"context"
	"path"
	"sync/atomic"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/wire"
)

// A controllerRole is the node's controller, which is active while the node leads the quorum. It is zero on a node without that role.
type controllerRole struct {
	controller *controller.Controller
	monitor    *liveness.Monitor
}

// startController starts the controller and opens its listeners. It needs nothing of the node's broker.
func startController(s *shared, late *lateServices) (controllerRole, error) {
	if !s.cfg.isController() {
		return controllerRole{}, nil
	}
	brokers := s.net.brokers(s.quorum.committed) // used without its pool, so there is nothing to close
	monitor := liveness.NewMonitor(liveness.MonitorOptions{
		Image: s.quorum.committed, Local: s.incarnation, Timeout: s.cfg.pingTimeout(), Probe: brokers.Probe,
		Disk: s.logs.DataSpeed, Clocks: &s.quorum.clocks, Sensor: s.quorum.sensor,
	})
	local := controller.Start(controller.Options{
		NodeID: s.id, ClusterID: s.clusterID, Quorum: s.quorum.Quorum, Liveness: monitor, Quotas: s.access.quotas,
		Bootstrap: s.bootstrapRecords(), Static: s.cfg.static, Certificate: s.net.controllerCertificate,
		Logger: s.loggers.named(loggerController), HasNoSchemas: late.hasNoSchemas,
		Connect: brokers.Connect,
	})
	handlers := &api.Controller{
		Metadata:   &api.Metadata{Node: s.apiNode(s.quorum.committed), Loggers: s.loggers},
		Controller: local, Quorum: s.quorum.Quorum, Liveness: monitor,
	}
	// Whatever clients may send, voters must be able to exchange the largest batch.
	requestBytesMax := max(s.cfg.Network.RequestBytesMax, 2*metalog.BatchBytesMax)
	server := s.newServer(append(handlers.Table(), late.nodeReportAPI()), requestBytesMax)
	s.add(part{interrupt: func() {
		local.Close()    // first, because that answers the requests that wait for it
		s.quorum.Close() // it would take the end of the connections for the failure of other voters
		s.net.shutDown(server)
	}})
	s.net.limitConnections(s.quorum.committed(), s.access.quotas)
	return controllerRole{controller: local, monitor: monitor}, s.net.serve(server, true)
}

// bootstrapRecords returns the records that a new metadata log begins with. A later start reads them too, for as long as the
// node does not know what is committed.
func (s *shared) bootstrapRecords() []kmeta.Record {
	if s.quorum.committed().MetadataVersion() > 0 {
		return nil
	}
	records, err := readBootstrap(s.fs, path.Dir(s.quorum.metadataLog.Dir()))
	if err != nil { // the preflight has refused an unreadable file, unless the log has a metadata version
		s.log.Warn("cannot read the records for the first start of the cluster, which are no longer needed", "error", err)
	}
	return records
}

// lateServices are the controller's only way to the rest of its node. The controller has to run long before that is built, because
// brokers register with it. So it gets the services as a whole, and only while the node is ready.
type lateServices struct {
	life  *lifetime
	built atomic.Pointer[services]
}

// publish must precede the node's readiness.
func (l *lateServices) publish(s *services) { l.built.Store(s) }

func (l *lateServices) nodeReportAPI() wire.API {
	return asReport(admin.NodeReportAPI(func() *admin.Server {
		if !l.life.ready.Load() {
			return nil
		}
		return l.built.Load().admin
	}))
}

func (l *lateServices) hasNoSchemas(ctx context.Context) bool {
	return l.life.ready.Load() && l.built.Load().registry.IsEmpty(ctx)
}
