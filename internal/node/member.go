package node

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// A member is a node that takes part in the quorum, and so has a way to the active controller.
type member struct {
	*shared
	local        controllerRole
	toController *controller.Client
}

// joinQuorum calls joining if the next step has to wait for other nodes.
func joinQuorum(ctx context.Context, s *shared, local controllerRole, joining func()) (*member, error) {
	m := &member{shared: s, local: local, toController: controller.NewClient(s.quorum.Quorum, local.controller, s.net.controllerDialer)}
	m.onClose(m.toController.Close)
	m.run(m.probeDisks)
	if err := m.quorum.start(); err != nil {
		return nil, err
	}
	if m.quorum.Sole() {
		return m, m.quorum.await(ctx, m.registerController)
	}
	joining()
	return m, nil
}

// probeDisks also times idle disks, once there is another node that could take over.
func (m *member) probeDisks(ctx context.Context) {
	m.logs.ProbeDisks(ctx, m.fs, func() bool { return m.quorum.hasPeers(m.quorum.committed()) })
}

// registerController announces this process to the active controller.
func (m *member) registerController(ctx context.Context) error {
	req := &kmsg.ControllerRegistrationRequest{ControllerID: m.id, IncarnationID: m.incarnation}
	for _, e := range m.net.endpoints(true) {
		req.Listeners = append(req.Listeners, kmsg.ControllerRegistrationRequestListener{
			Name: e.Listener, Host: e.Host, Port: e.Port, SecurityProtocol: e.Protocol,
		})
	}
	features := metadata.SupportedFeatures(private.RulesFeature)
	if m.cfg.fileLayers().Clustered() {
		features = metadata.SupportedFeatures(private.ControllerFeatures...)
	}
	for _, f := range features {
		req.Features = append(req.Features, kmsg.ControllerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
		})
	}
	resp, err := req.RequestWith(ctx, m.toController)
	if err != nil || resp.ErrorCode == 0 || resp.ErrorCode == kerr.UnsupportedVersion.Code { // an old metadata.version has no such record
		return err
	}
	message := *cmp.Or(resp.ErrorMessage, new("refused"))
	return fmt.Errorf("registering controller %d: %s: %w", m.id, message, kerr.ErrorForCode(resp.ErrorCode))
}

// keepControllerRegistered registers this process once the quorum has a leader and the metadata.version allows it,
// and again if it is unregistered while it runs.
func (m *member) keepControllerRegistered(images *watch.Value[*metadata.Image]) {
	registered := false // by this process, which does not compete with a later one of the same id
	due := func(img *metadata.Image) bool {
		current := img.Controller(m.id)
		if current != nil && current.IncarnationID == m.incarnation {
			registered = true
		}
		if !registered {
			return img.MetadataVersion() >= controller.RegistrationLevel
		}
		if current != nil {
			return false
		}
		_, decommissioned := img.FormerBroker(m.id)
		return !decommissioned || img.Broker(m.id) != nil
	}
	for {
		if _, err := images.Await(m.running, due); err != nil {
			return
		}
		err := m.registerController(m.running)
		if !timing.Sleep(m.running, time.Second) {
			return
		}
		if err != nil {
			m.log.Warn("the controller's registration failed and is retried", "error", err)
			continue
		}
		registered = true
	}
}
