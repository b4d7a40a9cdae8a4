package controller

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

// In Kafka, the broker that receives a config change validates it against its own settings, and the controller then validates it
// against the cluster's. Here one decision makes both checks in that order, so that the first failure has Kafka's error code and
// message.
// Logger levels are not metadata. The receiving broker changes them, and the controller refuses such a change.

// A configChange is one resource of AlterConfigs or IncrementalAlterConfigs.
type configChange struct {
	resource int8
	name     string
	ops      []configOp
	// whole means that ops replace all values, so that other keys are deleted, as in AlterConfigs.
	whole bool
	err   error
}

// A configOp changes one key.
type configOp struct {
	key   string
	op    kmsg.IncrementalAlterConfigOp
	value *string
}

// AlterConfigs replaces all values of each resource. Each resource is validated separately, and the valid changes are written as one batch.
func (c *Controller) AlterConfigs(ctx context.Context, r *kmsg.AlterConfigsRequest) *kmsg.AlterConfigsResponse {
	changes := make([]configChange, len(r.Resources))
	for i := range r.Resources {
		in := &r.Resources[i]
		changes[i] = configChange{resource: int8(in.ResourceType), name: in.ResourceName, whole: true}
		for _, kv := range in.Configs {
			changes[i].ops = append(changes[i].ops, configOp{kv.Name, kmsg.IncrementalAlterConfigOpSet, kv.Value})
		}
	}
	c.alterConfigs(ctx, changes, r.ValidateOnly)
	resp := r.ResponseKind().(*kmsg.AlterConfigsResponse)
	for _, ch := range changes {
		out := kmsg.NewAlterConfigsResponseResource()
		out.ResourceType, out.ResourceName = kmsg.ConfigResourceType(ch.resource), ch.name
		out.ErrorCode, out.ErrorMessage = codeAndMessage(ch.err)
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

// IncrementalAlterConfigs changes single values of each resource.
func (c *Controller) IncrementalAlterConfigs(
	ctx context.Context, r *kmsg.IncrementalAlterConfigsRequest,
) *kmsg.IncrementalAlterConfigsResponse {
	changes := make([]configChange, len(r.Resources))
	for i := range r.Resources {
		in := &r.Resources[i]
		changes[i] = configChange{resource: int8(in.ResourceType), name: in.ResourceName}
		for _, kv := range in.Configs {
			changes[i].ops = append(changes[i].ops, configOp{kv.Name, kv.Op, kv.Value})
		}
	}
	c.alterConfigs(ctx, changes, r.ValidateOnly)
	resp := r.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	for _, ch := range changes {
		out := kmsg.NewIncrementalAlterConfigsResponseResource()
		out.ResourceType, out.ResourceName = kmsg.ConfigResourceType(ch.resource), ch.name
		out.ErrorCode, out.ErrorMessage = codeAndMessage(ch.err)
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

// alterConfigs authorizes and validates the changes, and writes the valid ones unless validateOnly is set. It leaves the result of each
// change in its err field.
func (c *Controller) alterConfigs(ctx context.Context, changes []configChange, validateOnly bool) {
	session := acl.FromContext(ctx)
	for i := range changes {
		changes[i].err = changes[i].authorize(session)
	}
	err := c.writeHandingOver(ctx, func(d draft) ([]kmeta.Record, error) {
		recs := c.decideChanges(d.img, changes)
		if validateOnly {
			return nil, nil
		}
		return recs, nil
	})
	for i := range changes {
		if changes[i].err == nil {
			changes[i].err = err
		}
	}
}

// authorize returns nil if the session may make the change.
func (ch *configChange) authorize(session acl.Session) error {
	if ch.changesErasure() {
		return ch.checkMayErase(session)
	}
	if ch.addsOriginal() {
		return ch.checkMayAddOriginal(session)
	}
	if ch.reportsLosses() && session.Allowed(acl.ClusterAction, acl.Cluster, acl.ClusterName) {
		return nil
	}
	if denied := session.CheckConfigs(acl.AlterConfigs, ch.resource, ch.name); denied != nil {
		return denied
	}
	return checkStateChange(session, ch)
}

// decideChanges returns the records of the valid changes, and sets the err field of the others.
func (c *Controller) decideChanges(img *metadata.Image, changes []configChange) []kmeta.Record {
	checkForm(changes)
	var recs []kmeta.Record
	for i := range changes {
		ch := &changes[i]
		if ch.err != nil {
			continue
		}
		own, err := c.decideChange(img, ch)
		if err != nil {
			ch.err = err
			continue
		}
		recs = append(recs, own...)
	}
	return slices.Concat(c.endMaintenance(img, recs), recs, clearELR(img, recs), chooseOwnProducerIDs(img, recs))
}

// decideChange validates the change of one resource against img, and returns the records for the values that differ.
func (c *Controller) decideChange(img *metadata.Image, ch *configChange) ([]kmeta.Record, error) {
	if ch.changesErasure() {
		return c.decideErasure(img, ch)
	}
	if ch.addsOriginal() {
		return ch.decideOriginal(img)
	}
	table, err := c.checkResource(img, ch)
	if err != nil {
		return nil, err
	}
	before := img.Configs(ch.resource, ch.name)
	after, err := applyConfigChange(table, before, ch)
	if err != nil {
		return nil, err
	}
	if ch.resource == metadata.BrokerResource {
		keepState(ch, before, after)
		err := cmp.Or(checkOwnedState(before, after), checkLosses(before, after), c.checkMirrors(img, before, after),
			checkMirrorNames(before, after), c.checkRetentionChange(img, "", before, after))
		if err != nil {
			return nil, err
		}
		now := c.Layers(img, c.options.NodeID)
		if ch.name != "" {
			now.DynamicBroker = before
		}
		if err := config.CheckDynamic(after, ch.name != "", now); err != nil {
			// Kafka's broker answers an invalid value with INVALID_REQUEST here, and not with INVALID_CONFIG.
			return nil, refuse(kerr.InvalidRequest, err.Error())
		}
	}
	recs := configRecords(ch, before, after)
	if err := checkRecords(img, ch, recs); err != nil {
		return nil, err
	}
	if err := c.checkValues(img, ch, after); err != nil {
		return nil, err
	}
	if ch.resource == metadata.TopicResource && img.Topic(ch.name) == nil {
		return nil, refuse(kerr.UnknownTopicOrPartition, "The topic '"+ch.name+"' does not exist.")
	}
	return recs, nil
}

// BrokerConfigsAfter returns a broker resource's values after ops. If whole is set, ops replace all values. ok is false if ops are
// malformed.
func BrokerConfigsAfter(
	before map[string]string, ops []kmsg.IncrementalAlterConfigsRequestResourceConfig, whole bool,
) (after map[string]string, ok bool) {
	ch := configChange{resource: metadata.BrokerResource, whole: whole}
	for _, op := range ops {
		ch.ops = append(ch.ops, configOp{op.Name, op.Op, op.Value})
	}
	if checkOps(ch.ops) != nil {
		return nil, false
	}
	after, err := applyConfigChange(config.Broker(), before, &ch)
	return after, err == nil
}

// applyConfigChange returns the values that a resource has after the change.
func applyConfigChange(table []config.Option, before map[string]string, ch *configChange) (map[string]string, error) {
	after := map[string]string{}
	if !ch.whole {
		maps.Copy(after, before)
	}
	for _, op := range ch.ops {
		switch op.op {
		case kmsg.IncrementalAlterConfigOpSet:
			after[op.key] = *op.value
		case kmsg.IncrementalAlterConfigOpDelete:
			delete(after, op.key)
		default:
			o, ok := config.Lookup(table, op.key)
			if !ok || o.Type != config.List {
				return nil, refuseListOp(ch.resource, op, ok)
			}
			old, set := before[op.key]
			if !set {
				old = o.Default
			}
			after[op.key] = changeList(old, *op.value, op.op == kmsg.IncrementalAlterConfigOpAppend)
		}
	}
	return after, nil
}

func refuseListOp(resource int8, op configOp, known bool) error {
	name, verb := "APPEND", "append"
	if op.op == kmsg.IncrementalAlterConfigOpSubtract {
		name, verb = "SUBTRACT", "subtract"
	}
	switch {
	case resource == metadata.BrokerResource && !known:
		return refuse(kerr.InvalidConfig, "Unknown config name: "+op.key)
	case resource == metadata.BrokerResource:
		return refuse(kerr.InvalidConfig, "Config value "+verb+" is not allowed for config key: "+op.key)
	}
	return refuse(kerr.InvalidConfig, "Can't "+name+" to key "+op.key+" because its type is not LIST.")
}

// changeList appends items to the comma-separated list old, or removes them from it. It appends no item twice, and drops empty items.
func changeList(old, items string, add bool) string {
	list := slices.DeleteFunc(strings.Split(old, ","), func(s string) bool { return s == "" })
	for item := range strings.SplitSeq(items, ",") {
		has := slices.Index(list, item)
		switch {
		case add && has < 0 && item != "":
			list = append(list, item)
		case !add && has >= 0:
			list = slices.Delete(list, has, has+1)
		}
	}
	return strings.Join(list, ",")
}

// configRecords returns the records that turn before into after, sorted by key. It copies the strings, because those of a request point
// into the request's buffer.
func configRecords(ch *configChange, before, after map[string]string) []kmeta.Record {
	var recs []kmeta.Record
	add := func(key string, value *string) {
		recs = append(recs, &kmeta.ConfigRecord{
			ResourceType: ch.resource, ResourceName: strings.Clone(ch.name), Name: strings.Clone(key), Value: value,
		})
	}
	keys := map[string]bool{}
	for key := range before {
		keys[key] = true
	}
	for key := range after {
		keys[key] = true
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		was, had := before[key]
		is, has := after[key]
		switch {
		case has && (!had || was != is):
			value := strings.Clone(is)
			add(key, &value)
		case had && !has:
			add(key, nil)
		}
	}
	return recs
}

const (
	minISR       = "min.insync.replicas"
	cordonedDirs = "cordoned.log.dirs"
)

// clearELR returns the records that clear the ELR where recs change min.insync.replicas, because the ELR was computed with the old
// value. A change of the cluster default affects all topics.
func clearELR(img *metadata.Image, recs []kmeta.Record) []kmeta.Record {
	if img.Features()[metadata.ELRVersion] == 0 {
		return nil
	}
	var cleared []kmeta.Record
	for _, r := range recs {
		r, ok := r.(*kmeta.ConfigRecord)
		if !ok || r.Name != minISR {
			continue
		}
		if r.ResourceType == metadata.TopicResource {
			cleared = append(cleared, &kmeta.ClearELRRecord{TopicName: r.ResourceName})
		} else {
			cleared = append(cleared, &kmeta.ClearELRRecord{})
		}
	}
	return cleared
}
