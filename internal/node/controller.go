package node

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A controllerRole is the controller of a node that has that role, and the server of its controller listeners.
// The controller is active while this node leads the quorum.
type controllerRole struct {
	*shared
	controller *controller.Controller
	server     *wire.Server
}

// start starts the controller and opens its listeners. They also serve nodeReport.
func (c *controllerRole) start(nodeReport wire.API, hasNoSchemas func(context.Context) bool) error {
	monitor := liveness.NewMonitor(liveness.MonitorOptions{
		Image: c.quorum.committed, Local: c.incarnation, Timeout: c.cfg.pingTimeout(), Probe: c.net.probe(),
		Disk: c.logs.DataSpeed, Clocks: &c.quorum.clocks, Sensor: c.quorum.sensor,
	})
	c.quorum.monitor.Store(monitor)
	c.controller = controller.Start(controller.Options{
		NodeID: c.id, ClusterID: c.clusterID, Quorum: c.quorum.Quorum, Liveness: monitor, Quotas: c.access.quotas,
		Bootstrap: c.bootstrapRecords(), Static: c.cfg.static, Certificate: c.net.controllerCertificate,
		Logger: c.loggers.named(loggerController), HasNoSchemas: hasNoSchemas,
		Connect: peer.NewBrokers(&c.net.brokerDialer, c.cfg.fileLayers().InterBrokerListener(), c.quorum.committed).Connect,
	})
	handlers := &api.Controller{
		Metadata:   &api.Metadata{Node: c.apiNode(c.quorum.committed), Loggers: c.loggers},
		Controller: c.controller, Quorum: c.quorum.Quorum, Liveness: monitor,
	}
	// Whatever clients may send, voters must be able to exchange the largest batch.
	requestBytesMax := max(c.cfg.Network.RequestBytesMax, 2*metalog.BatchBytesMax)
	c.server = c.newServer(append(handlers.Table(), nodeReport), requestBytesMax)
	c.net.limitConnections(c.quorum.committed(), c.access.quotas)
	return c.net.serve(c.server, true)
}

// bootstrapRecords returns the records that a new metadata log begins with. A later start reads them too, for as long as the
// node does not know what is committed.
func (c *controllerRole) bootstrapRecords() []kmeta.Record {
	if c.quorum.committed().MetadataVersion() > 0 {
		return nil
	}
	records, err := readBootstrap(c.fs, path.Dir(c.quorum.metadataLog.Dir()))
	if err != nil { // the preflight has refused an unreadable file, unless the log has a metadata version
		c.log.Warn("cannot read the records for the first start of the cluster, which are no longer needed", "error", err)
	}
	return records
}

// stop ends the controller, which answers the requests that wait for it. c may be nil.
func (c *controllerRole) stop() {
	if c != nil {
		c.controller.Close()
	}
}

// close closes the controller listeners. c may be nil.
func (c *controllerRole) close() {
	if c != nil {
		c.net.shutDown(c.server)
	}
}

// register announces this process to the active controller.
func (c *controllerRole) register(ctx context.Context) error {
	req := &kmsg.ControllerRegistrationRequest{ControllerID: c.id, IncarnationID: c.incarnation}
	for _, e := range c.net.endpoints(true) {
		req.Listeners = append(req.Listeners, kmsg.ControllerRegistrationRequestListener{
			Name: e.Listener, Host: e.Host, Port: e.Port, SecurityProtocol: e.Protocol,
		})
	}
	features := metadata.SupportedFeatures(private.RulesFeature)
	if c.cfg.fileLayers().Clustered() {
		features = metadata.SupportedFeatures(private.ControllerFeatures...)
	}
	for _, f := range features {
		req.Features = append(req.Features, kmsg.ControllerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
		})
	}
	resp, err := req.RequestWith(ctx, c.quorum.toController)
	if err != nil || resp.ErrorCode == 0 || resp.ErrorCode == kerr.UnsupportedVersion.Code { // an old metadata.version has no such record
		return err
	}
	message := *cmp.Or(resp.ErrorMessage, new("refused"))
	return fmt.Errorf("registering controller %d: %s: %w", c.id, message, kerr.ErrorForCode(resp.ErrorCode))
}

// keepRegistered registers this process once the quorum has a leader and the metadata.version allows it,
// and again if it is unregistered while it runs.
func (c *controllerRole) keepRegistered(images *watch.Value[*metadata.Image]) {
	registered := false // by this process, which does not compete with a later one of the same id
	due := func(img *metadata.Image) bool {
		current := img.Controller(c.id)
		if current != nil && current.IncarnationID == c.incarnation {
			registered = true
		}
		if !registered {
			return img.MetadataVersion() >= controller.RegistrationLevel
		}
		if current != nil {
			return false
		}
		_, decommissioned := img.FormerBroker(c.id)
		return !decommissioned || img.Broker(c.id) != nil
	}
	for {
		if _, err := images.Await(c.running, due); err != nil {
			return
		}
		err := c.register(c.running)
		if !timing.Sleep(c.running, time.Second) {
			return
		}
		if err != nil {
			c.log.Warn("the controller's registration failed and is retried", "error", err)
			continue
		}
		registered = true
	}
}
