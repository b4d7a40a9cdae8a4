package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// keeps I10
func TestRequestsCannotWriteTheControllersState(t *testing.T) {
	const (
		set, remove   = kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpDelete
		add, subtract = kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract
	)
	s := newSite(t)
	s.start()
	s.commit(func(*metadata.Image) []kmeta.Record {
		return []kmeta.Record{
			metadata.DecommissionedConfig([]metadata.FormerBroker{{ID: 7}, {ID: 8}, {ID: 9}}...).Record(),
			metadata.StateConfig{Key: metadata.RecoveryKey, Value: "{}"}.Record(),
		}
	})
	for _, step := range []struct {
		key     string
		op      kmsg.IncrementalAlterConfigOp
		value   string
		refused bool
		after   string
	}{
		{metadata.MovesKey, set, "hello", true, ""},
		{metadata.MovesKey, add, "hello", true, ""},
		{metadata.MovesKey, remove, "", false, ""},
		{metadata.RecoveryKey, set, "hello", true, "{}"},
		{metadata.RecoveryKey, remove, "", false, ""},
		{metadata.RecoveryKey, set, "{}", true, ""},
		{metadata.DecommissionedKey, set, "hello", true, "7,8,9"},
		{metadata.DecommissionedKey, add, "6", true, "7,8,9"},
		{metadata.DecommissionedKey, subtract, "8,", false, "7,9"}, // as quire cluster decommission --cancel sends it
		{metadata.DecommissionedKey, subtract, "8,", false, "7,9"},
		{metadata.DecommissionedKey, set, "", false, ""},
		{metadata.RestoreKey(kmeta.UUID{1}), set, "origin", true, ""},
		{metadata.MaintenanceKey, add, "5", false, "5"},
		{metadata.LastBackupKey, set, "1", false, "1"},
	} {
		resp := s.IncrementalAlterConfigs(t.Context(), &kmsg.IncrementalAlterConfigsRequest{
			Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeBroker,
				Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: step.key, Op: step.op, Value: &step.value}},
			}},
		})
		var want error
		if step.refused {
			want = kerr.InvalidRequest
		}
		after, _ := s.Image().Config(metadata.BrokerResource, "", step.key)
		if err := kerr.ErrorForCode(resp.Resources[0].ErrorCode); err != want || after != step.after {
			t.Errorf("%+v: %v, and the value is %q", step, err, after)
		}
	}
}
