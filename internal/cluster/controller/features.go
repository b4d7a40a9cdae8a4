package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
)

// The upgrade types of an UpdateFeatures request.
const (
	featureUpgrade         = 1
	featureSafeDowngrade   = 2
	featureUnsafeDowngrade = 3
)

// UpdateFeatures changes feature levels. If one update is invalid, none is applied.
func (c *Controller) UpdateFeatures(ctx context.Context, r *kmsg.UpdateFeaturesRequest) *kmsg.UpdateFeaturesResponse {
	resp := r.ResponseKind().(*kmsg.UpdateFeaturesResponse)
	err := c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		recs, err := c.decideFeatures(d.img, r)
		if err != nil || (r.Version >= 1 && r.ValidateOnly) {
			return nil, err
		}
		return recs, nil
	})
	if err == nil {
		err = c.upgradeKRaft(ctx, r)
	}
	resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
	if err != nil {
		return resp
	}
	for _, u := range r.FeatureUpdates {
		result := kmsg.NewUpdateFeaturesResponseResult()
		result.Feature = u.Feature
		resp.Results = append(resp.Results, result)
	}
	return resp
}

func (c *Controller) decideFeatures(img *metadata.Image, r *kmsg.UpdateFeaturesRequest) ([]kmeta.Record, error) {
	levels := img.Features()
	levels[metadata.KRaftVersion] = c.quorum.Status().Load().Voters.KRaftVersion
	target := img.Features() // the levels after the request, since one feature may depend on another in it
	for _, u := range r.FeatureUpdates {
		target[u.Feature] = u.MaxVersionLevel
	}
	var recs []kmeta.Record
	seen := map[string]bool{}
	for _, u := range r.FeatureUpdates {
		if seen[u.Feature] {
			return nil, refuse(kerr.InvalidRequest, "Feature "+u.Feature+" is named more than once.")
		}
		seen[u.Feature] = true
		upgradeType := u.UpgradeType
		if r.Version == 0 {
			upgradeType = featureUpgrade
			if u.AllowDowngrade {
				upgradeType = featureSafeDowngrade
			}
		}
		if why := c.featureObstacle(img, u.Feature, levels[u.Feature], u.MaxVersionLevel, upgradeType, target); why != "" {
			return nil, refuse(kerr.InvalidUpdateVersion,
				"The update failed for all features since the following feature had an error: "+why)
		}
		if u.MaxVersionLevel != levels[u.Feature] && u.Feature != metadata.KRaftVersion {
			recs = append(recs, c.featureRecords(img, u.Feature, u.MaxVersionLevel)...)
		}
	}
	return recs, nil
}

// featureObstacle returns why a feature cannot change from one level to another, or "" if it can.
func (c *Controller) featureObstacle(img *metadata.Image, name string, from, to int16, upgradeType int8, target map[string]int16) string {
	invalid := func(why string) string {
		return fmt.Sprintf("Invalid update version %d for feature %s. %s", to, name, why)
	}
	if upgradeType < featureUpgrade || upgradeType > featureUnsafeDowngrade {
		return invalid("The controller does not support the given upgrade type.")
	}
	if to < 0 {
		return invalid("A feature version cannot be less than 0.")
	}
	f, known := metadata.FeatureByName(name)
	switch {
	case !known && to == 0:
		return invalid("Feature " + name + " not found.")
	case !known:
		return invalid(fmt.Sprintf("Local controller %d does not support this feature.", c.options.NodeID))
	case to < f.Min || to > f.Max:
		return invalid(fmt.Sprintf("Local controller %d only supports versions %d-%d", c.options.NodeID, f.Min, f.Max))
	case c.unsupportedBy(img, name, to) != "":
		return invalid(c.unsupportedBy(img, name, to))
	case to < from && upgradeType == featureUpgrade:
		return invalid("Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.")
	case to > from && upgradeType != featureUpgrade:
		return invalid("Can't downgrade to a newer version.")
	case to == from:
		return ""
	case name == metadata.KRaftVersion && to < from:
		return invalid("Can't downgrade the version of this feature.")
	case name == metadata.KRaftVersion:
		if _, err := c.quorum.UpgradeBatch(); err != nil {
			return invalid(err.Error())
		}
		return ""
	case name == metadata.MetadataVersion:
		return metadataObstacle(from, to, upgradeType)
	}
	if step, _ := f.Step(to); step.Requires > target[metadata.MetadataVersion] {
		return invalid(fmt.Sprintf("%s could not be set to %d because it depends on %s level %d",
			name, to, metadata.MetadataVersion, step.Requires))
	}
	return ""
}

// upgradeKRaft writes kraft.version 1 if the request asks for it. That level is a control record, not a metadata record.
func (c *Controller) upgradeKRaft(ctx context.Context, r *kmsg.UpdateFeaturesRequest) error {
	raisesKRaft := func(u kmsg.UpdateFeaturesRequestFeatureUpdate) bool {
		return u.Feature == metadata.KRaftVersion && u.MaxVersionLevel > 0
	}
	if r.ValidateOnly || !slices.ContainsFunc(r.FeatureUpdates, raisesKRaft) {
		return nil
	}
	return noteDeposed(ctx, c.quorum.Write(ctx, metadata.Epoch(c.epoch.Load()), func(metalog.State) ([]record.Batch, error) {
		if c.quorum.Status().Load().Voters.KRaftVersion > 0 {
			return nil, nil
		}
		return c.quorum.UpgradeBatch()
	}))
}

// unsupportedBy returns a message about a node that does not support a feature level, or about a voter that has not registered its
// features. It returns "" if all nodes support the level.
func (c *Controller) unsupportedBy(img *metadata.Image, name string, level int16) string {
	for b := range img.Brokers() {
		if why := unsupported(b.Features, name, level); why != "" {
			return fmt.Sprintf("Broker %d %s", b.ID, why)
		}
	}
	if img.MetadataVersion() < RegistrationLevel {
		return ""
	}
	voters := c.quorum.Status().Load().Voters.IDs()
	for other := range img.Controllers() {
		// Two registrations are skipped. This controller's own may still be from its previous release. That of a decommissioned node
		// cannot be removed before 4.4-IV2, and would keep the cluster from ever reaching that level.
		_, former := img.FormerBroker(other.ID)
		decommissioned := former && !slices.Contains(voters, other.ID) && img.Broker(other.ID) == nil
		if other.ID == c.options.NodeID || decommissioned {
			continue
		}
		if why := unsupported(other.Features, name, level); why != "" {
			return fmt.Sprintf("Controller %d %s", other.ID, why)
		}
	}
	for _, id := range voters {
		if id != c.options.NodeID && img.Controller(id) == nil {
			return fmt.Sprintf("controller %d has not registered, and may not support this feature", id)
		}
	}
	return ""
}

// unsupported returns why a node with those feature ranges does not support a level, or "" if it does.
func unsupported(ranges []metadata.FeatureRange, name string, level int16) string {
	var r metadata.FeatureRange
	if i := slices.IndexFunc(ranges, func(r metadata.FeatureRange) bool { return r.Name == name }); i >= 0 {
		r = ranges[i]
	}
	switch {
	case level >= r.Min && level <= r.Max:
		return ""
	case r.Max == 0:
		return "does not support this feature."
	}
	return fmt.Sprintf("only supports versions %d-%d", r.Min, r.Max)
}

// metadataObstacle returns why metadata.version cannot be downgraded, or "" if the change is allowed.
func metadataObstacle(from, to int16, upgradeType int8) string {
	if to > from {
		return ""
	}
	unsupportedDowngrade := func(why string) string {
		return fmt.Sprintf("Unsupported metadata.version downgrade from %d to %d. %s", from, to, why)
	}
	for _, level := range metadata.ChangedMetadata {
		if level <= to || level > from {
			continue
		}
		if upgradeType == featureUnsafeDowngrade {
			return unsupportedDowngrade("Unsafe metadata downgrade is not supported in this version.")
		}
		return unsupportedDowngrade("Refusing to perform the requested downgrade because it might delete metadata information.")
	}
	return ""
}

// featureRecords returns the record of a feature's new level, and the records that the new level requires.
func (c *Controller) featureRecords(img *metadata.Image, name string, level int16) []kmeta.Record {
	recs := []kmeta.Record{&kmeta.FeatureLevelRecord{Name: strings.Clone(name), FeatureLevel: level}}
	if name != metadata.ELRVersion {
		return recs
	}
	if level == 0 {
		// The ELR is no longer maintained, so it would become wrong. It is cleared.
		return append(append(recs, restoreISRs(img)...), &kmeta.ClearELRRecord{})
	}
	// The ELR needs one min.insync.replicas for all brokers. So the cluster gets a default, and per-broker values are deleted.
	const key = "min.insync.replicas"
	if _, ok := img.Config(metadata.BrokerResource, "", key); !ok {
		value := c.static(key).Text
		recs = append(recs, &kmeta.ConfigRecord{ResourceType: metadata.BrokerResource, Name: key, Value: &value})
	}
	for _, broker := range img.ConfigResources(metadata.BrokerResource) {
		if _, ok := img.Config(metadata.BrokerResource, broker, key); ok && broker != "" {
			recs = append(recs, &kmeta.ConfigRecord{ResourceType: metadata.BrokerResource, ResourceName: broker, Name: key})
		}
	}
	return recs
}
