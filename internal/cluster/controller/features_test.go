package controller

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/must"
)

// move changes one feature, and returns the message of the refusal.
func (s *site) move(feature string, level int16, kind int8) string {
	r := &kmsg.UpdateFeaturesRequest{Version: 2, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: feature, MaxVersionLevel: level, UpgradeType: kind}}}
	if resp := s.UpdateFeatures(s.t.Context(), r); resp.ErrorCode != 0 {
		return *resp.ErrorMessage
	}
	return ""
}

func (s *site) wantMove(feature string, level int16, kind int8, want string) {
	s.t.Helper()
	if got := s.move(feature, level, kind); !strings.HasSuffix(got, want) || want == "" && (got != "" || s.Image().Feature(feature) != level) {
		s.t.Errorf("%s to %d: %q, want %q", feature, level, got, want)
	}
}

// maxOfKafka43 is the highest level of a feature in Kafka 4.3.
func maxOfKafka43(f metadata.FeatureRange) int16 {
	row, _ := metadata.FeatureByName(f.Name)
	return row.Default(30)
}

func TestLevelsOfKafka44WaitForEveryNode(t *testing.T) {
	s := newSite(t)
	s.start()
	if img := s.Image(); img.MetadataVersion() != 30 || img.DeadLettersEnabled() {
		t.Fatalf("a new cluster has %v", img.Features())
	}
	oldBroker, controller := registration(2, -1), &kmsg.ControllerRegistrationRequest{ControllerID: 3}
	for i, f := range metadata.SupportedFeatures() {
		oldBroker.Features[i].MaxSupportedVersion = maxOfKafka43(f)
		controller.Features = append(controller.Features, kmsg.ControllerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: maxOfKafka43(f)})
	}
	s.register(oldBroker)
	s.RegisterController(t.Context(), controller)
	s.wantMove(metadata.MetadataVersion, 31, featureUpgrade, "Broker 2 only supports versions 7-30")
	s.wantMove(metadata.ShareVersion, 2, featureUpgrade, "Broker 2 only supports versions 0-1")
	s.register(registration(2, -1))
	s.wantMove(metadata.MetadataVersion, 33, featureUpgrade, "Controller 3 only supports versions 7-30")
	for i, f := range metadata.SupportedFeatures() {
		controller.Features[i].MaxSupportedVersion = f.Max
	}
	s.RegisterController(t.Context(), controller)

	const lossy = "Refusing to perform the requested downgrade because it might delete metadata information."
	s.wantMove(metadata.ShareVersion, 2, featureUpgrade, "")
	s.wantMove(metadata.ShareVersion, 3, featureUpgrade, "Local controller 1 only supports versions 0-2")
	s.wantMove(metadata.MetadataVersion, 34, featureUpgrade, "Local controller 1 only supports versions 7-33")
	s.wantMove(metadata.MetadataVersion, 31, featureUpgrade, "")
	s.wantMove(metadata.MetadataVersion, 30, featureSafeDowngrade, "")
	s.wantMove(metadata.MetadataVersion, 32, featureUpgrade, "")
	s.wantMove(metadata.MetadataVersion, 31, featureSafeDowngrade, lossy)
	s.wantMove(metadata.MetadataVersion, 33, featureUpgrade, "")
	s.wantMove(metadata.MetadataVersion, 32, featureSafeDowngrade, lossy)
	s.wantMove(metadata.MetadataVersion, 32, featureUnsafeDowngrade, "Unsafe metadata downgrade is not supported in this version.")
	s.wantMove(metadata.ShareVersion, 1, featureSafeDowngrade, "")
	if s.RegisterBroker(t.Context(), oldBroker).ErrorCode == 0 {
		t.Error("a broker of Kafka 4.3 has registered at 4.4-IV2")
	}
}

func TestUnregisterController(t *testing.T) {
	s := newSite(t)
	s.start()
	other := &kmsg.ControllerRegistrationRequest{ControllerID: 3}
	for _, f := range metadata.SupportedFeatures() {
		other.Features = append(other.Features, kmsg.ControllerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	s.RegisterController(t.Context(), other)
	unregister := func(id int32, want error) {
		t.Helper()
		if got := kerr.ErrorForCode(s.UnregisterController(t.Context(), &kmsg.UnregisterControllerRequest{ControllerID: id}).ErrorCode); got != want {
			t.Errorf("unregistering %d: %v, want %v", id, got, want)
		}
	}
	s.wantMove(metadata.MetadataVersion, 32, featureUpgrade, "")
	unregister(3, kerr.UnsupportedVersion)
	s.wantMove(metadata.MetadataVersion, 33, featureUpgrade, "")
	unregister(1, kerr.InvalidRequest)
	unregister(3, nil)
	unregister(3, kerr.ControllerIDNotRegistered)
	s.kill()
	if s.start(); s.Image().Controller(3) != nil || s.Image().Controller(1) == nil {
		t.Error("after a restart, controller 1 is not the only one")
	}
}

// Below 4.4-IV2 nothing can remove the registration that a decommissioned node left as a controller.
func TestDecommissionedControllerBlocksNoUpgrade(t *testing.T) {
	s := newSite(t)
	s.start()
	s.RegisterController(t.Context(), &kmsg.ControllerRegistrationRequest{ControllerID: 3})
	s.wantMove(metadata.MetadataVersion, 33, featureUpgrade, "Controller 3 does not support this feature.")
	must.Succeed(t, s.write(t.Context(), func(draft) ([]kmeta.Record, error) {
		return []kmeta.Record{metadata.DecommissionedConfig(metadata.FormerBroker{ID: 3}).Record()}, nil
	}))
	s.wantMove(metadata.MetadataVersion, 33, featureUpgrade, "")
}

func TestNetworksInACLsNeedTheirLevel(t *testing.T) {
	s := newSite(t)
	s.options.Static = map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
	s.start()
	create := func(host string, want error) {
		t.Helper()
		r := &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "t", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:a", Host: host, Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
		}}}
		got := kerr.ErrorForCode(s.CreateACLs(t.Context(), r).Results[0].ErrorCode)
		stored := slices.ContainsFunc(slices.Collect(s.Image().ACLs()), func(a *metadata.ACL) bool { return a.Host == host })
		if got != want || stored != (want == nil) {
			t.Errorf("host %q: %v, want %v; stored: %t", host, got, want, stored)
		}
	}
	s.wantMove(metadata.MetadataVersion, 31, featureUpgrade, "")
	create("10.0.0.1", nil)
	create("", kerr.InvalidRequest)
	create("10.0.0.0/8", kerr.UnsupportedVersion)
	create("10.0.0.0/33", kerr.UnsupportedVersion)
	s.wantMove(metadata.MetadataVersion, 32, featureUpgrade, "")
	create("10.0.0.0/8", nil)
	create("10.0.0.0/33", kerr.InvalidRequest)
}
