package api

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
)

// ApiVersions, versions 0-5. v1 adds the throttle time. v3 is flexible, except for the response header, and adds the client's
// software and the features. v4 allows a supported range to begin at 0. v5 may name the cluster and the node that the client
// expects. Package wire answers an unknown version.

var softwareName = lazy.Regexp(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

type apiVersions struct {
	served []wire.API
	node   *Node
	broker bool
}

func (h *apiVersions) handle(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.ApiVersionsRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.ApiVersionsResponse)
	if r.Version >= 3 {
		if !softwareName().MatchString(r.ClientSoftwareName) || !softwareName().MatchString(r.ClientSoftwareVersion) {
			resp.ErrorCode = kerr.InvalidRequest.Code
			return wire.Reply(resp)
		}
		req.Conn.SetClientSoftware(r.ClientSoftwareName, r.ClientSoftwareVersion)
	}
	compares := h.broker || fromNode(req) // as in Kafka, a controller ignores what a client expects
	switch {
	case r.Version < 5:
	case (r.ClusterID == nil) != (r.NodeID == -1):
		resp.ErrorCode = kerr.InvalidRequest.Code
		return wire.Reply(resp)
	case compares && r.ClusterID != nil && (*r.ClusterID != h.node.ClusterID || r.NodeID != h.node.ID):
		resp.ErrorCode = kerr.RebootstrapRequired.Code
		return wire.Reply(resp)
	}
	for _, a := range h.served {
		k := kmsg.NewApiVersionsResponseApiKey()
		k.ApiKey = a.Key
		k.MinVersion = a.Min
		k.MaxVersion = a.Max
		if a.Key == kmsg.Produce.Int16() {
			k.MinVersion = 0 // v0-2 are refused, but librdkafka before 2.11.1 compresses only if they are listed
		}
		resp.ApiKeys = append(resp.ApiKeys, k)
	}
	img := h.node.Image()
	for _, f := range metadata.SupportedFeatures() {
		if f.Min == 0 && r.Version < 4 {
			continue // clients before v4 refuse a range that begins at 0
		}
		s := kmsg.NewApiVersionsResponseSupportedFeature()
		s.Name = f.Name
		s.MinVersion = f.Min
		s.MaxVersion = f.Max
		resp.SupportedFeatures = append(resp.SupportedFeatures, s)
	}
	levels := img.Features()
	if level := h.node.KRaftVersion(); level > 0 && levels != nil {
		levels[metadata.KRaftVersion] = level
	}
	for name, level := range levels {
		f := kmsg.NewApiVersionsResponseFinalizedFeature()
		f.Name = name
		f.MinVersionLevel = level
		f.MaxVersionLevel = level
		resp.FinalizedFeatures = append(resp.FinalizedFeatures, f)
	}
	slices.SortFunc(resp.FinalizedFeatures, func(a, b kmsg.ApiVersionsResponseFinalizedFeature) int {
		return strings.Compare(a.Name, b.Name)
	})
	resp.FinalizedFeaturesEpoch = int64(img.Offset())
	return wire.Reply(resp)
}
