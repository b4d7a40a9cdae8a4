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

const (
	// RegistrationLevel is the first metadata.version, 3.7-IV0, at which controllers register.
	RegistrationLevel = 15
	// levelCordonedDirectories, 4.3-IV0, is the first at which a broker names directories that take no new replicas.
	levelCordonedDirectories = 30
)

// RegisterBroker registers a new broker process as fenced, or updates the registration of the same process.
func (c *Controller) RegisterBroker(ctx context.Context, r *kmsg.BrokerRegistrationRequest) *kmsg.BrokerRegistrationResponse {
	resp := r.ResponseKind().(*kmsg.BrokerRegistrationResponse)
	reg := &kmeta.RegisterBrokerRecord{BrokerID: r.BrokerID, IncarnationID: r.IncarnationID, Rack: r.Rack, Fenced: true}
	for _, l := range r.Listeners {
		reg.EndPoints = append(reg.EndPoints, kmeta.Endpoint{Name: l.Name, Host: l.Host, Port: l.Port, SecurityProtocol: l.SecurityProtocol})
	}
	for _, f := range r.Features {
		reg.Features = append(reg.Features, kmeta.Feature{Name: f.Name, MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion})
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
		err = c.write(ctx, func(d draft) (recs []kmeta.Record, err error) {
			if err := c.checkRegistration(d.img, r); err != nil {
				return nil, err
			}
			if reg.BrokerEpoch = int64(d.next); d.img.MetadataVersion() >= metadata.DirectoriesLevel {
				reg.LogDirs = uuids(r.LogDirs)
			}
			c.sessions.touch(r.BrokerID, -1)
			old := d.img.Broker(r.BrokerID)
			if old == nil || old.IncarnationID != r.IncarnationID { // keeps I6
				c.ballots.forgetBroker(r.BrokerID)
				clean := old != nil && r.Version >= 3 && r.PreviousBrokerEpoch == old.Epoch
				return append(c.election(d.img).leave(r.BrokerID, !clean), reg), nil
			}
			reg.BrokerEpoch, reg.Fenced, reg.InControlledShutdown, reg.CordonedLogDirs = old.Epoch, old.Fenced, old.InControlledShutdown, old.CordonedDirectories
			if recs = append(recs, reg); old.Active() {
				amended := *old
				amended.Directories = reg.LogDirs
				recs = append(recs, c.election(d.img).join(&amended)...)
			}
			return recs, nil
		})
	}
	if resp.ErrorCode, _ = answer(err); err == nil {
		resp.BrokerEpoch = reg.BrokerEpoch
	}
	return resp
}

func (c *Controller) checkRegistration(img *metadata.Image, r *kmsg.BrokerRegistrationRequest) error {
	if r.ClusterID != c.options.ClusterID {
		return refuse(kerr.InconsistentClusterID, "")
	}
	dirs := uuids(r.LogDirs)
	shares := func(b *metadata.Broker) bool { return len(excluding(dirs, b.Directories)) < len(dirs) }
	// Also when the id is in use again: the former broker would replace its successor, and lead its partitions with empty logs.
	if slices.ContainsFunc(img.FormerBrokers(), func(b metadata.FormerBroker) bool { return b.ID == r.BrokerID && b.Had(dirs) }) {
		return refuse(kerr.PolicyViolation, "")
	}
	if old := img.Broker(r.BrokerID); old != nil && old.IncarnationID != r.IncarnationID && c.sessions.valid(old, c.sessionTimeout()) {
		// Kafka waits for the session to expire. But a process that holds the lock on the old one's
		// directory, or that is this very node, proves that the old one has ended.
		verdict := c.options.Liveness.Verdict(old)
		restarted := shares(old) || c.options.Liveness.Local(&metadata.Broker{IncarnationID: r.IncarnationID})
		if verdict == liveness.Alive || verdict != liveness.Disconnected && !restarted {
			return refuse(kerr.DuplicateBrokerRegistration, "")
		}
	}
	if r.BrokerID < 0 || r.IsMigratingZkBroker || slices.ContainsFunc(dirs, kmeta.UUID.IsReserved) ||
		len(dirs) == 0 && img.MetadataVersion() >= metadata.DirectoriesLevel {
		return refuse(kerr.InvalidRegistration, "")
	}
	for b := range img.Brokers() {
		if b.ID != r.BrokerID && shares(b) {
			return refuse(kerr.InvalidRegistration, "")
		}
	}
	var ranges []metadata.FeatureRange
	for _, f := range r.Features {
		ranges = append(ranges, metadata.FeatureRange{Name: f.Name, Min: f.MinSupportedVersion, Max: f.MaxSupportedVersion})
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
		reg.EndPoints = append(reg.EndPoints, kmeta.Endpoint{Name: l.Name, Host: l.Host, Port: l.Port, SecurityProtocol: l.SecurityProtocol})
	}
	for _, f := range r.Features {
		reg.Features = append(reg.Features, kmeta.Feature{Name: f.Name, MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion})
	}
	resp.ErrorCode, resp.ErrorMessage = answer(c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		if d.img.MetadataVersion() < RegistrationLevel {
			return nil, refuse(kerr.UnsupportedVersion, "The current MetadataVersion is too old to support controller registrations.")
		}
		return []kmeta.Record{reg}, nil
	}))
	return resp
}

// UnregisterController forgets a controller that will not come back. One that runs registers again.
func (c *Controller) UnregisterController(ctx context.Context, r *kmsg.UnregisterControllerRequest) *kmsg.UnregisterControllerResponse {
	resp := r.ResponseKind().(*kmsg.UnregisterControllerResponse)
	resp.ErrorCode, resp.ErrorMessage = answer(c.write(ctx, func(d draft) ([]kmeta.Record, error) {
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

// UnregisterBroker forgets a broker that will not come back.
func (c *Controller) UnregisterBroker(ctx context.Context, r *kmsg.UnregisterBrokerRequest) *kmsg.UnregisterBrokerResponse {
	resp := r.ResponseKind().(*kmsg.UnregisterBrokerResponse)
	resp.ErrorCode, resp.ErrorMessage = answer(c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		b := d.img.Broker(r.BrokerID)
		switch {
		case b == nil:
			return nil, refuse(kerr.BrokerIDNotRegistered, fmt.Sprintf("Broker ID %d is not currently registered", r.BrokerID))
		case c.options.Liveness.Local(b) && !c.hasRemoteBrokers(d.img):
			return nil, refuse(kerr.InvalidRequest, fmt.Sprintf("Broker ID %d is the node that serves this request: it cannot be unregistered while it runs.", b.ID))
		}
		return append(c.election(d.img).leave(b.ID, true), &kmeta.UnregisterBrokerRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch}), nil
	}))
	return resp
}

// registered returns the broker that sent a request, unless its epoch is outdated.
func registered(img *metadata.Image, id int32, epoch int64) (*metadata.Broker, error) {
	switch b := img.Broker(id); {
	case b == nil:
		return nil, refuse(kerr.BrokerIDNotRegistered, "")
	case b.Epoch != epoch:
		return nil, refuse(kerr.StaleBrokerEpoch, "")
	default:
		return b, nil
	}
}
