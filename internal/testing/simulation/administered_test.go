package simulation

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// newResources are the kinds that the administrator changes in turn.
var newResources = []func(name string) resource{
	func(name string) resource { return &topicModel{name: name} },
	func(name string) resource { return &aclModel{name: name, operations: map[kmsg.ACLOperation]bool{}} },
	func(name string) resource { return &quotaModel{user: name, values: map[string]float64{}} },
	func(name string) resource { return &scramModel{user: name, iterations: map[int8]int32{}} },
	func(string) resource { return &tokenModel{} },
	func(name string) resource { return &subscriptionModel{name: name, configs: map[string]string{}} },
	func(string) resource { return &featureModel{} },
}

// changeConfig sets or deletes one of keys, or replaces all configs by it. Each key takes a number of milliseconds.
func (a *administrator) changeConfig(kind kmsg.ConfigResourceType, name string, configs map[string]string, keys ...string) error {
	key, value := keys[a.random.IntN(len(keys))], fmt.Sprint(1_000_000+a.random.IntN(1000))
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key}
	switch a.random.IntN(4) {
	case 0:
		clear(configs)
		configs[key] = value
		return errorOf(a.send(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
			{ResourceType: kind, ResourceName: name, Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: key, Value: &value}}},
		}}))
	case 1:
		delete(configs, key)
		change.Op = kmsg.IncrementalAlterConfigOpDelete
	default:
		configs[key] = value
		change.Value = &value
	}
	return errorOf(a.send(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kind, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change}},
	}}))
}

// A topicModel is created, grown, configured, deleted and created again. It does not exist while it has no partitions.
type topicModel struct {
	name       string
	id         kmeta.UUID
	partitions int32
	configs    map[string]string
}

func (m *topicModel) change(a *administrator) error {
	if m.partitions == 0 {
		return m.create(a)
	}
	target := kmsg.DeleteTopicsRequestTopic{Topic: &m.name}
	switch a.random.IntN(7) {
	case 0, 1:
		m.partitions++
		return errorOf(a.send(&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: m.name, Count: m.partitions}}}))
	case 2, 3:
		return a.changeConfig(kmsg.ConfigResourceTypeTopic, m.name, m.configs, "retention.ms", "segment.ms")
	case 4:
		return m.electLeader(a)
	case 5:
		target = kmsg.DeleteTopicsRequestTopic{TopicID: m.id}
	}
	*m = topicModel{name: m.name}
	return errorOf(a.send(&kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{target}}))
}

func (m *topicModel) create(a *administrator) error {
	m.partitions, m.configs = 1, map[string]string{}
	topic := kmsg.CreateTopicsRequestTopic{Topic: m.name, NumPartitions: 1, ReplicationFactor: 3}
	resp, err := a.send(&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}})
	if err == nil {
		m.id = resp.(*kmsg.CreateTopicsResponse).Topics[0].TopicID
	}
	return err
}

// electLeader must find the newest partition, and change nothing that the model has.
func (m *topicModel) electLeader(a *administrator) error {
	topic := kmsg.ElectLeadersRequestTopic{Topic: m.name, Partitions: []int32{m.partitions - 1}}
	_, err := a.send(&kmsg.ElectLeadersRequest{Topics: []kmsg.ElectLeadersRequestTopic{topic}})
	if errors.Is(err, kerr.ElectionNotNeeded) {
		return nil
	}
	return err
}

func (m *topicModel) compare(img *metadata.Image) (got, want any) {
	found := topicModel{name: m.name, configs: img.Configs(metadata.TopicResource, m.name)}
	if t := img.Topic(m.name); t != nil {
		found.id, found.partitions = t.ID, int32(len(t.Partitions))
	}
	return found, *m
}

// An aclModel is what User:reader may do with one topic.
type aclModel struct {
	name       string
	operations map[kmsg.ACLOperation]bool
}

func (m *aclModel) change(a *administrator) error {
	op := []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationAlter}[a.random.IntN(3)]
	if a.random.IntN(3) > 0 {
		m.operations[op] = true
		return errorOf(a.send(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: m.name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:reader", Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
		}}}))
	}
	delete(m.operations, op)
	return errorOf(a.send(&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: &m.name, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: op, PermissionType: kmsg.ACLPermissionTypeAny,
	}}}))
}

func (m *aclModel) compare(img *metadata.Image) (got, want any) {
	var found []kmsg.ACLOperation
	for rule := range img.ACLs() {
		if rule.ResourceName == m.name {
			found = append(found, kmsg.ACLOperation(rule.Operation))
		}
	}
	slices.Sort(found)
	return found, slices.Sorted(maps.Keys(m.operations))
}

type quotaModel struct {
	user   string
	values map[string]float64
}

func (m *quotaModel) change(a *administrator) error {
	op := kmsg.AlterClientQuotasRequestEntryOp{
		Key:    []string{"producer_byte_rate", "request_percentage"}[a.random.IntN(2)],
		Value:  float64(1 + a.random.IntN(1000)),
		Remove: a.random.IntN(3) == 0,
	}
	m.values[op.Key] = op.Value
	if op.Remove {
		delete(m.values, op.Key)
	}
	return errorOf(a.send(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{
		{Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &m.user}}, Ops: []kmsg.AlterClientQuotasRequestEntryOp{op}},
	}}))
}

func (m *quotaModel) compare(img *metadata.Image) (got, want any) {
	var found map[string]float64
	if q := img.Quota([]metadata.QuotaEntity{{Type: "user", Name: &m.user}}); q != nil {
		found = q.Values
	}
	return found, m.values
}

type scramModel struct {
	user       string
	iterations map[int8]int32 // by mechanism
}

func (m *scramModel) change(a *administrator) error {
	req, mechanism := &kmsg.AlterUserSCRAMCredentialsRequest{}, int8(1+a.random.IntN(2))
	if m.iterations[mechanism] > 0 && a.random.IntN(2) == 0 {
		delete(m.iterations, mechanism)
		req.Deletions = []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: m.user, Mechanism: mechanism}}
	} else {
		m.iterations[mechanism] = 4096 + a.random.Int32N(1000)
		req.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			{Name: m.user, Mechanism: mechanism, Iterations: m.iterations[mechanism], Salt: []byte("salt"), SaltedPassword: []byte("salted")},
		}
	}
	return errorOf(a.send(req))
}

func (m *scramModel) compare(img *metadata.Image) (got, want any) {
	found := map[int8]int32{}
	for c := range img.ScramCredentials() {
		if c.Name == m.user {
			found[c.Mechanism] = c.Iterations
		}
	}
	return found, m.iterations
}

// A tokenModel is the latest of a series of delegation tokens. It has been removed if its expiry is 0.
type tokenModel struct {
	id       string
	hmac     []byte
	expiryMs int64
}

func (m *tokenModel) change(a *administrator) error {
	if m.expiryMs > 0 && a.random.IntN(3) == 0 {
		m.expiryMs = 0
		return errorOf(a.send(&kmsg.ExpireDelegationTokenRequest{HMAC: m.hmac, ExpiryPeriodMillis: -1}))
	}
	if m.expiryMs > 0 {
		resp, err := a.send(&kmsg.RenewDelegationTokenRequest{HMAC: m.hmac, RenewTimeMillis: (10 * time.Hour).Milliseconds()})
		if err == nil {
			m.expiryMs = resp.(*kmsg.RenewDelegationTokenResponse).ExpiryTimestamp
		}
		return err
	}
	resp, err := a.send(&kmsg.CreateDelegationTokenRequest{})
	if err == nil {
		token := resp.(*kmsg.CreateDelegationTokenResponse)
		*m = tokenModel{token.TokenID, token.HMAC, token.ExpiryTimestamp}
	}
	return err
}

func (m *tokenModel) compare(img *metadata.Image) (got, want any) {
	if token := img.DelegationToken(m.id); token != nil {
		return token.ExpirationTimestamp, m.expiryMs
	}
	return 0, m.expiryMs
}

// A subscriptionModel is a subscription to client metrics, which exists only through its configs.
type subscriptionModel struct {
	name    string
	configs map[string]string
}

func (m *subscriptionModel) change(a *administrator) error {
	return a.changeConfig(kmsg.ConfigResourceTypeClientMetrics, m.name, m.configs, "interval.ms")
}

func (m *subscriptionModel) compare(img *metadata.Image) (got, want any) {
	return img.Configs(metadata.ClientMetricsResource, m.name), m.configs
}

// A featureModel is the least metadata.version. A cluster at the default level stays there, so that those seeds test it.
type featureModel struct{ level int16 }

func (m *featureModel) change(a *administrator) error {
	m.level = max(m.level, a.image().MetadataVersion())
	if m.level > metadata.DefaultMetadataVersion {
		m.level = min(m.level+1, metadata.LatestMetadataVersion)
	}
	return errorOf(a.send(&kmsg.UpdateFeaturesRequest{FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: metadata.MetadataVersion, MaxVersionLevel: m.level, UpgradeType: 1},
	}}))
}

func (m *featureModel) compare(img *metadata.Image) (got, want any) {
	return min(img.MetadataVersion(), m.level), m.level
}
