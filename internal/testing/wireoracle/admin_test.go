package wireoracle

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// mustSucceed sends a request that prepares a situation. Its responses are not compared.
func (h *history) mustSucceed(request kmsg.Request) (kafka, quire exchange) {
	kafka, quire = h.send(1, same(request))
	if len(h.flatten(h.kafka, kafka.response).errors())+len(h.flatten(h.quire, quire.response).errors()) > 0 {
		h.Fatalf("%s\nKafka: %s\nQuire: %s", describe(request), describe(kafka.response), describe(quire.response))
	}
	return kafka, quire
}

// awaitEverywhere polls each broker of both clusters.
func (h *history) awaitEverywhere(what string, poll func(c *client, broker int32) (state any, ready bool)) {
	h.Helper()
	for _, c := range h.clients() {
		for _, broker := range brokers {
			h.await(what+" in "+c.name, func() (any, bool) { return poll(c, broker) })
		}
	}
}

func (h *history) awaitBrokers(c *client) {
	for _, broker := range brokers {
		h.await("the brokers of "+c.name, func() (any, bool) {
			r := ask[*kmsg.DescribeClusterResponse](h, c, broker, &kmsg.DescribeClusterRequest{})
			return r, len(r.Brokers) == len(brokers)
		})
	}
}

// findCoordinator returns the only coordinator of a type, once each broker knows it.
func (h *history) findCoordinator(c *client, coordinatorType int8) (id int32) {
	request := &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "any", CoordinatorType: coordinatorType}
	for _, broker := range brokers {
		h.await("a coordinator of "+c.name, func() (any, bool) {
			r := ask[*kmsg.FindCoordinatorResponse](h, c, broker, request)
			id = r.NodeID
			return r, r.ErrorCode == 0
		})
	}
	return id
}

// configure sets a config, which has the form NAME=VALUE.
func (h *history) configure(kind kmsg.ConfigResourceType, resource, config string) {
	name, value, _ := strings.Cut(config, "=")
	h.mustSucceed(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: resource,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}})
	request := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kind, ResourceName: resource, ConfigNames: []string{name}},
	}}
	h.awaitEverywhere(config, func(c *client, broker int32) (any, bool) {
		r := ask[*kmsg.DescribeConfigsResponse](h, c, broker, request).Resources[0]
		return r, len(r.Configs) == 1 && *r.Configs[0].Value == value
	})
}

func (h *history) apiVersions(c *client, broker int32) *kmsg.ApiVersionsResponse {
	request := &kmsg.ApiVersionsRequest{Version: 4, ClientSoftwareName: "oracle", ClientSoftwareVersion: "1"}
	return ask[*kmsg.ApiVersionsResponse](h, c, broker, request)
}

func (h *history) setTransactionVersion(level int16) {
	const feature, upgrade, safeDowngrade = "transaction.version", 1, 2
	update := kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: feature, MaxVersionLevel: level, UpgradeType: upgrade}
	if level < 2 {
		update.UpgradeType = safeDowngrade
	}
	h.mustSucceed(&kmsg.UpdateFeaturesRequest{
		Version: 1, TimeoutMillis: longWaitMillis, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{update},
	})
	h.awaitEverywhere(feature, func(c *client, broker int32) (any, bool) {
		features := h.apiVersions(c, broker).FinalizedFeatures
		return features, slices.ContainsFunc(features, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
			return f.Name == feature && f.MaxVersionLevel == level
		})
	})
}
