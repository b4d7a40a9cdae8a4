package api

import (
	"context"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
)

// ListConfigResources, versions 0-1: v0 (ListClientMetricsResources) lists only client metrics.
func (h *Metadata) handleListConfigResources(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.ListConfigResourcesRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	return wire.Reply(h.listConfigResources(h.Image(), &r))
}

func (h *Metadata) listConfigResources(img *metadata.Image, r *kmsg.ListConfigResourcesRequest) *kmsg.ListConfigResourcesResponse {
	resp := r.ResponseKind().(*kmsg.ListConfigResourcesResponse)
	kinds := []kmsg.ConfigResourceType{resourceTopic, resourceBroker, resourceBrokerLogger, resourceClientMetrics, resourceGroup}
	if r.Version == 0 {
		kinds = []kmsg.ConfigResourceType{resourceClientMetrics}
	} else if len(r.ResourceTypes) > 0 {
		asked := kinds[:0:0]
		for _, t := range r.ResourceTypes {
			kind := kmsg.ConfigResourceType(t)
			if !slices.Contains(kinds, kind) {
				resp.ErrorCode = codeUnsupportedVersion
				return resp
			}
			if !slices.Contains(asked, kind) {
				asked = append(asked, kind)
			}
		}
		kinds = asked
	}
	for _, kind := range kinds {
		add := func(name string) {
			c := kmsg.NewListConfigResourcesResponseConfigResource()
			c.Name, c.Type = name, int8(kind)
			resp.ConfigResources = append(resp.ConfigResources, c)
		}
		switch kind {
		case resourceTopic: // all topics, even those without overrides, as in Kafka
			for t := range img.Topics() {
				add(t.Name)
			}
		case resourceBroker, resourceBrokerLogger:
			for b := range img.Brokers() {
				if !b.Fenced {
					add(strconv.Itoa(int(b.ID)))
				}
			}
		default:
			for _, name := range img.ConfigResources(int8(kind)) {
				add(name)
			}
		}
	}
	return resp
}
