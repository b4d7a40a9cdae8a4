package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// RegistrationLevel is the first metadata.version, 3.7-IV0, at which controllers register.
const RegistrationLevel = 15

// RegisterBroker registers a new broker process as fenced, or updates the registration of the same process.
func (c *Controller) RegisterBroker(ctx context.Context, r *kmsg.BrokerRegistrationRequest) *kmsg.BrokerRegistrationResponse {
	resp := r.ResponseKind().(*kmsg.BrokerRegistrationResponse)
	reg := &kmeta.RegisterBrokerRecord{BrokerID: r.BrokerID, IncarnationID: r.IncarnationID, Rack: r.Rack, Fenced: true}
	for _, l := range r.Listeners {
		reg.EndPoints = append(reg.EndPoints, kmeta.Endpoint{
			Name: l.Name, Host: l.Host, Port: l.Port, SecurityProtocol: l.SecurityProtocol,
		})
	}
	for _, f := range r.Features {
		reg.Features = append(reg.Features, kmeta.Feature{
			Name: f.Name, MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion,
		})
	}
	// The former process is fenced first, as if its session had expired.
	err := c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		if err := c.checkRegistration(d.img, r); err != nil {
			return nil, err
		}
		if old := d.img.Broker(r.BrokerID); old != nil && !old.Fenced && old.IncarnationID != r.IncarnationID {
			return c.fence(d.img, old), nil
		}
		return nil, nil
	})
	if err == nil {
		err = c.write(ctx, func(d draft) ([]kmeta.Record, error) { return c.decideRegistration(d, r, reg) })
	}
	resp.ErrorCode = errorCode(err)
	if err == nil {
		resp.BrokerEpoch = reg.BrokerEpoch
	}
	return resp
}

// decideRegistration completes reg, and returns it together with the partition changes that the registration causes.
func (c *Controller) decideRegistration(
	d draft, r *kmsg.BrokerRegistrationRequest, reg *kmeta.RegisterBrokerRecord,
) ([]kmeta.Record, error) {
	if err := c.checkRegistration(d.img, r); err != nil {
		return nil, err
	}
	if d.img.MetadataVersion() >= metadata.DirectoriesLevel {
		reg.LogDirs = uuids(r.LogDirs)
	}
	c.sessions.touch(r.BrokerID, -1)
	old := d.img.Broker(r.BrokerID)
	if newProcess := old == nil || old.IncarnationID != r.IncarnationID; newProcess { // keeps I6
		reg.BrokerEpoch = int64(d.next)
		c.ballots.forgetBroker(r.BrokerID)
		if old != nil {
			c.noteRestart(d.img, old.ID)
		}
		clean := old != nil && r.Version >= 3 && r.PreviousBrokerEpoch == old.Epoch
		return append(c.election(d.img).removeBroker(r.BrokerID, !clean), reg), nil
	}
	// The same process registers again, for example with more log directories. It keeps its epoch and its state.
	reg.BrokerEpoch = old.Epoch
	reg.Fenced = old.Fenced
	reg.InControlledShutdown = old.InControlledShutdown
	reg.CordonedLogDirs = old.CordonedDirectories
	recs := []kmeta.Record{reg}
	if old.Active() {
		amended := *old
		amended.Directories = reg.LogDirs
		recs = append(recs, c.election(d.img).activateBroker(&amended)...)
	}
	return recs, nil
}

func (c *Controller) checkRegistration(img *metadata.Image, r *kmsg.BrokerRegistrationRequest) error {
	if r.ClusterID != c.options.ClusterID {
		return refuse(kerr.InconsistentClusterID, "")
	}
	dirs := uuids(r.LogDirs)
	sharesDirectory := func(b *metadata.Broker) bool { return len(excluding(dirs, b.Directories)) < len(dirs) }
	// A decommissioned broker is refused even if its id is in use again. It would replace its successor, and lead the successor's
	// partitions with empty logs.
	if slices.ContainsFunc(img.FormerBrokers(), func(b metadata.FormerBroker) bool { return b.ID == r.BrokerID && b.Had(dirs) }) {
		return refuse(kerr.PolicyViolation, "")
	}
	if old := img.Broker(r.BrokerID); old != nil && old.IncarnationID != r.IncarnationID && c.sessions.valid(old, c.sessionTimeout()) {
		// Kafka waits for the old session to expire. Here the old process is known to have ended if the new one holds the lock on one
		// of its log directories, or is the controller's own process.
		contact := c.options.Liveness.Contact(old)
		restarted := sharesDirectory(old) || c.options.Liveness.Local(&metadata.Broker{IncarnationID: r.IncarnationID})
		oldEnded := contact == liveness.Disconnected || (restarted && contact != liveness.Alive)
		if !oldEnded {
			return refuse(kerr.DuplicateBrokerRegistration, "")
		}
	}
	lacksDirectories := len(dirs) == 0 && img.MetadataVersion() >= metadata.DirectoriesLevel
	if r.BrokerID < 0 || r.IsMigratingZkBroker || slices.ContainsFunc(dirs, kmeta.UUID.IsReserved) || lacksDirectories {
		return refuse(kerr.InvalidRegistration, "")
	}
	for b := range img.Brokers() {
		if b.ID != r.BrokerID && sharesDirectory(b) {
			return refuse(kerr.InvalidRegistration, "")
		}
	}
	var ranges []metadata.FeatureRange
	for _, f := range r.Features {
		ranges = append(ranges, metadata.FeatureRange{Name: f.Name, Min: f.MinSupportedVersion, Max: f.MaxSupportedVersion})
	}
	if metadata.TooOld(ranges) {
		c.logger.Error("refused a broker that runs a release before "+metadata.OldestPeerRelease+": upgrade it", "broker", r.BrokerID)
		return refuse(kerr.UnsupportedVersion, "")
	}
	for name, level := range img.Features() {
		if unsupported(ranges, name, level) != "" {
			return refuse(kerr.UnsupportedVersion, "")
		}
	}
	return nil
}

func uuids(raw [][16]byte) []kmeta.UUID {
	ids := make([]kmeta.UUID, len(raw))
	for i, id := range raw {
		ids[i] = id
	}
	return ids
}

// RegisterController records a controller's endpoints and features.
func (c *Controller) RegisterController(ctx context.Context, r *kmsg.ControllerRegistrationRequest) *kmsg.ControllerRegistrationResponse {
	resp := r.ResponseKind().(*kmsg.ControllerRegistrationResponse)
	reg := &kmeta.RegisterControllerRecord{ControllerID: r.ControllerID, IncarnationID: r.IncarnationID}
	for _, l := range r.Listeners {
		reg.EndPoints = append(reg.EndPoints, kmeta.Endpoint{
			Name: l.Name, Host: l.Host, Port: l.Port, SecurityProtocol: l.SecurityProtocol,
		})
	}
	var ranges []metadata.FeatureRange
	for _, f := range r.Features {
		reg.Features = append(reg.Features, kmeta.Feature{
			Name: f.Name, MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion,
		})
		ranges = append(ranges, metadata.FeatureRange{Name: f.Name, Min: f.MinSupportedVersion, Max: f.MaxSupportedVersion})
	}
	resp.ErrorCode, resp.ErrorMessage = codeAndMessage(c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		if d.img.MetadataVersion() < RegistrationLevel {
			return nil, refuse(kerr.UnsupportedVersion, "The current MetadataVersion is too old to support controller registrations.")
		}
		if metadata.TooOld(ranges) { // such a node would take UNSUPPORTED_VERSION for success
			return nil, refuse(kerr.InvalidRegistration,
				"This controller runs a release before "+metadata.OldestPeerRelease+": upgrade it.")
		}
		return []kmeta.Record{reg}, nil
	}))
	return resp
}

// UnregisterController removes the registration of a controller that will not come back. A controller that still runs registers again.
func (c *Controller) UnregisterController(ctx context.Context, r *kmsg.UnregisterControllerRequest) *kmsg.UnregisterControllerResponse {
	resp := r.ResponseKind().(*kmsg.UnregisterControllerResponse)
	resp.ErrorCode, resp.ErrorMessage = codeAndMessage(c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		switch {
		case r.ControllerID == c.options.NodeID:
			return nil, refuse(kerr.InvalidRequest, "Controller cannot unregister itself while it is active.")
		case d.img.MetadataVersion() < metadata.UnregisterControllerLevel:
			return nil, refuse(kerr.UnsupportedVersion, "The current MetadataVersion is too old to support controller unregistration.")
		case d.img.Controller(r.ControllerID) == nil:
			return nil, refuse(kerr.ControllerIDNotRegistered, fmt.Sprintf("Controller ID %d is not currently registered.", r.ControllerID))
		}
		return []kmeta.Record{&kmeta.UnregisterControllerRecord{ControllerID: r.ControllerID}}, nil
	}))
	return resp
}

// UnregisterBroker removes the registration of a broker that will not come back.
func (c *Controller) UnregisterBroker(ctx context.Context, r *kmsg.UnregisterBrokerRequest) *kmsg.UnregisterBrokerResponse {
	resp := r.ResponseKind().(*kmsg.UnregisterBrokerResponse)
	resp.ErrorCode, resp.ErrorMessage = codeAndMessage(c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		b := d.img.Broker(r.BrokerID)
		switch {
		case b == nil:
			return nil, refuse(kerr.BrokerIDNotRegistered, fmt.Sprintf("Broker ID %d is not currently registered", r.BrokerID))
		case c.options.Liveness.Local(b) && !c.hasRemoteBrokers(d.img):
			return nil, refuse(kerr.InvalidRequest,
				fmt.Sprintf("Broker ID %d is the node that serves this request: it cannot be unregistered while it runs.", b.ID))
		}
		return append(c.election(d.img).removeBroker(b.ID, true), &kmeta.UnregisterBrokerRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch}), nil
	}))
	return resp
}

// registeredBroker returns the registration of the broker that sent a request. It fails if there is none, or if the broker epoch is stale.
func registeredBroker(img *metadata.Image, id int32, epoch int64) (*metadata.Broker, error) {
	switch b := img.Broker(id); {
	case b == nil:
		return nil, refuse(kerr.BrokerIDNotRegistered, "")
	case b.Epoch != epoch:
		return nil, refuse(kerr.StaleBrokerEpoch, "")
	default:
		return b, nil
	}
}
