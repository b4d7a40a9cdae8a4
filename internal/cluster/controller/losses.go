package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

// A loss of records is stored as a cluster-wide config. The controller stores a loss that it causes in the same batch as the cause. A
// broker stores its own losses with IncrementalAlterConfigs, which Kafka's controller accepts too. See
// docs/decisions/0059.

// lossRecords returns the records for the losses that img does not have yet, with the current time.
func lossRecords(img *metadata.Image, losses []metadata.Loss) (recs []kmeta.Record) {
	losses = slices.Clone(losses)
	for i := range losses {
		losses[i].TimeMs = time.Now().UnixMilli()
	}
	for _, change := range img.LossConfigs(losses) {
		recs = append(recs, change.Record())
	}
	return recs
}

// ReportLosses stores losses in the metadata, and returns nil once they are committed. It retries until ctx ends.
func (c *Client) ReportLosses(ctx context.Context, losses []metadata.Loss) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker}
	for _, change := range c.quorum.Log().Image().LossConfigs(losses) {
		op := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: change.Key, Value: change.Record().Value}
		if op.Value == nil {
			op.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		resource.Configs = append(resource.Configs, op)
	}
	if len(resource.Configs) == 0 {
		return nil
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	resp := c.Forward(ctx, req, acl.Session{}).(*kmsg.IncrementalAlterConfigsResponse)
	if len(resp.Resources) != 1 {
		return fmt.Errorf("the controller answered for %d resources, not for one", len(resp.Resources))
	}
	result := resp.Resources[0]
	err := kerr.ErrorForCode(result.ErrorCode)
	if err != nil && result.ErrorMessage != nil {
		return fmt.Errorf("%s: %w", *result.ErrorMessage, err)
	}
	return err
}

// reportsLosses reports whether the change is one that ReportLosses sends. For that a broker needs only ClusterAction.
func (ch *configChange) reportsLosses() bool {
	if ch.resource != metadata.BrokerResource || ch.name != "" || ch.whole || len(ch.ops) == 0 {
		return false
	}
	for _, op := range ch.ops {
		forgets := op.op == kmsg.IncrementalAlterConfigOpDelete && strings.HasPrefix(op.key, metadata.AcknowledgedPrefix)
		if !forgets && !strings.HasPrefix(op.key, metadata.LossPrefix) {
			return false
		}
	}
	return true
}

// checkLosses refuses a config change that stores a malformed loss or too many losses. A broker that exceeds the limit because its
// image was outdated tries again.
func checkLosses(before, after map[string]string) error {
	count, adds := 0, false
	for key, value := range after {
		isNew := before[key] != value
		if id, ok := strings.CutPrefix(key, metadata.AcknowledgedPrefix); ok && isNew && after[metadata.LossPrefix+id] == "" {
			return refuse(kerr.InvalidRequest, fmt.Sprintf("No loss has the id %.40q.", id))
		}
		if !strings.HasPrefix(key, metadata.LossPrefix) {
			continue
		}
		count++
		if !isNew {
			continue
		}
		if l, ok := metadata.ParseLoss(key, value); !ok || l.ID != l.Loss.ID() {
			return refuse(kerr.InvalidRequest, fmt.Sprintf("%.80q is written only by the nodes. Use quire cluster losses.", key))
		}
		adds = adds || before[key] == ""
	}
	if adds && count > metadata.LossesMax+1 {
		return refuse(kerr.PolicyViolation, "The cluster holds too many losses. Acknowledge them with quire cluster losses.")
	}
	return nil
}
