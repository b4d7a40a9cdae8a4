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

// How a feature's level may move.
const (
	featureUpgrade         = 1
	featureSafeDowngrade   = 2
	featureUnsafeDowngrade = 3
)

// UpdateFeatures changes levels of features, all or none of them.
func (c *Controller) UpdateFeatures(ctx context.Context, r *kmsg.UpdateFeaturesRequest) *kmsg.UpdateFeaturesResponse {
	resp := r.ResponseKind().(*kmsg.UpdateFeaturesResponse)
	err := c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		recs, err := c.decideFeatures(d.img, r)
		if err != nil || r.Version >= 1 && r.ValidateOnly {
			return nil, err
		}
		return recs, nil
	})
	if err == nil {
		err = c.upgradeKRaft(ctx, r)
	}
	if resp.ErrorCode, resp.ErrorMessage = answer(err); err != nil {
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
	wished := img.Features() // as they will be, for what depends on another feature of the same request
	for _, u := range r.FeatureUpdates {
		wished[u.Feature] = u.MaxVersionLevel
	}
	var recs []kmeta.Record
	seen := map[string]bool{}
	for _, u := range r.FeatureUpdates {
		if seen[u.Feature] {
			return nil, refuse(kerr.InvalidRequest, "Feature "+u.Feature+" is named more than once.")
		}
		seen[u.Feature] = true
		move := u.UpgradeType
		if r.Version == 0 {
			if move = featureUpgrade; u.AllowDowngrade {
				move = featureSafeDowngrade
			}
		}
		if why := c.featureObstacle(img, u.Feature, levels[u.Feature], u.MaxVersionLevel, move, wished); why != "" {
			return nil, refuse(kerr.InvalidUpdateVersion, "The update failed for all features since the following feature had an error: "+why)
		}
		if u.MaxVersionLevel != levels[u.Feature] && u.Feature != metadata.KRaftVersion {
			recs = append(recs, c.featureRecords(img, u.Feature, u.MaxVersionLevel)...)
		}
	}
	return recs, nil
}

// featureObstacle is why a feature cannot move from one level to another, "" if it can.
func (c *Controller) featureObstacle(img *metadata.Image, name string, from, to int16, move int8, wished map[string]int16) string {
	invalid := func(why string) string {
		return fmt.Sprintf("Invalid update version %d for feature %s. %s", to, name, why)
	}
	if move < featureUpgrade || move > featureUnsafeDowngrade {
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
	case to < from && move == featureUpgrade:
		return invalid("Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.")
	case to > from && move != featureUpgrade:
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
		return metadataObstacle(from, to, move)
	}
	if step, _ := f.Step(to); step.Requires > wished[metadata.MetadataVersion] {
		return invalid(fmt.Sprintf("%s could not be set to %d because it depends on %s level %d", name, to, metadata.MetadataVersion, step.Requires))
	}
	return ""
}

// upgradeKRaft writes kraft.version 1 if the request asks for it. That level is a control record, not a metadata record.
func (c *Controller) upgradeKRaft(ctx context.Context, r *kmsg.UpdateFeaturesRequest) error {
	if r.ValidateOnly || !slices.ContainsFunc(r.FeatureUpdates, func(u kmsg.UpdateFeaturesRequestFeatureUpdate) bool {
		return u.Feature == metadata.KRaftVersion && u.MaxVersionLevel > 0
	}) {
		return nil
	}
	return noteDeposed(ctx, c.quorum.Write(ctx, metadata.Epoch(c.epoch.Load()), func(metalog.State) ([]record.Batch, error) {
		if c.quorum.Status().Load().Voters.KRaftVersion > 0 {
			return nil, nil
		}
		return c.quorum.UpgradeBatch()
	}))
}

// unsupportedBy names a node that does not support a feature level, or a voter that has not said what it supports. It is "" if there is none.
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
		// This controller's own registration may still be that of the release it ran before. That of a decommissioned
		// node cannot be removed below 4.4-IV2, and would keep the cluster from ever reaching that level.
		if _, former := img.FormerBroker(other.ID); other.ID == c.options.NodeID || former && !slices.Contains(voters, other.ID) && img.Broker(other.ID) == nil {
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

func metadataObstacle(from, to int16, move int8) string {
	if to > from {
		return ""
	}
	complain := func(why string) string {
		return fmt.Sprintf("Unsupported metadata.version downgrade from %d to %d. %s", from, to, why)
	}
	for _, level := range metadata.ChangedMetadata {
		if level <= to || level > from {
			continue
		}
		if move == featureUnsafeDowngrade {
			return complain("Unsafe metadata downgrade is not supported in this version.")
		}
		return complain("Refusing to perform the requested downgrade because it might delete metadata information.")
	}
	return ""
}

// featureRecords are the records of a feature's new level, and of what must be so with it.
func (c *Controller) featureRecords(img *metadata.Image, name string, level int16) []kmeta.Record {
	recs := []kmeta.Record{&kmeta.FeatureLevelRecord{Name: strings.Clone(name), FeatureLevel: level}}
	if name != metadata.ELRVersion {
		return recs
	}
	if level == 0 {
		// Nobody keeps account of eligible leaders any more, and what is not kept up must not be believed.
		return append(append(recs, restoreISRs(img)...), &kmeta.ClearELRRecord{})
	}
	// Eligible leaders are counted against one value that all nodes agree on: it lives at the cluster, and nowhere below it.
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
