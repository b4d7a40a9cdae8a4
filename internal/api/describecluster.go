package api

import (
	"context"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/wire"
)

// DescribeCluster, versions 0-2: v1 asks for brokers or controllers, and only the listener of the kind asked for answers;
// v2 can list fenced brokers too.

const (
	endpointBrokers     = 1
	endpointControllers = 2
)

func (h *Metadata) handleDescribeCluster(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.DescribeClusterRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.DescribeClusterResponse)
	if !checkEndpointType(&r, resp, endpointBrokers) {
		return wire.Reply(resp)
	}
	img := h.Image()
	v := h.view(img, req.Conn)
	resp.ClusterID = h.ClusterID
	resp.ControllerID = v.adminBroker()
	resp.EndpointType = endpointBrokers
	for b := range img.Brokers() {
		host, port, ok := v.address(b)
		hidden := b.Fenced && !r.IncludeFencedBrokers
		if !ok || hidden {
			continue
		}
		rb := kmsg.NewDescribeClusterResponseBroker()
		rb.NodeID = b.ID
		rb.Host = host
		rb.Port = port
		rb.Rack = b.Rack
		rb.IsFenced = b.Fenced
		resp.Brokers = append(resp.Brokers, rb)
	}
	if r.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = clusterOperations(req)
	}
	return wire.Reply(resp)
}

func (h *Controller) handleDescribeCluster(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.DescribeClusterRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.DescribeClusterResponse)
	if !checkEndpointType(&r, resp, endpointControllers) {
		return wire.Reply(resp)
	}
	resp.ClusterID = h.Metadata.ClusterID
	resp.ControllerID = -1
	resp.EndpointType = endpointControllers
	resp.Brokers = h.controllersOn(req.Conn.Listener())
	leader := h.Quorum.Status().Load().Leader
	for _, c := range resp.Brokers {
		if c.NodeID == leader {
			resp.ControllerID = leader
		}
	}
	if r.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = clusterOperations(req)
	}
	return wire.Reply(resp)
}

// controllersOn returns the registered controllers that have a listener. Before they can register, it returns the voters.
func (h *Controller) controllersOn(listener string) (all []kmsg.DescribeClusterResponseBroker) {
	img := h.Metadata.Image()
	for c := range img.Controllers() {
		for _, e := range c.Endpoints {
			if e.Listener == listener {
				all = append(all, kmsg.DescribeClusterResponseBroker{NodeID: c.ID, Host: e.Host, Port: int32(e.Port)})
			}
		}
	}
	if img.MetadataVersion() >= controller.RegistrationLevel {
		return all
	}
	for _, v := range h.Quorum.Status().Load().Voters.Members {
		for _, e := range v.Endpoints {
			if e.Name == listener {
				all = append(all, kmsg.DescribeClusterResponseBroker{NodeID: v.VoterID, Host: e.Host, Port: int32(e.Port)})
			}
		}
	}
	return all
}

// checkEndpointType reports whether the request is for this kind of listener. If not, it sets the error.
func checkEndpointType(r *kmsg.DescribeClusterRequest, resp *kmsg.DescribeClusterResponse, here int8) bool {
	names := map[int8]string{endpointBrokers: "BROKER", endpointControllers: "CONTROLLER"}
	switch {
	case r.EndpointType == here:
		return true
	case names[r.EndpointType] == "":
		resp.ErrorCode = kerr.UnsupportedEndpointType.Code
		resp.ErrorMessage = new("Unsupported endpoint type " + strconv.Itoa(int(r.EndpointType)))
	default:
		resp.ErrorCode = kerr.MismatchedEndpointType.Code
		resp.ErrorMessage = new("The request was sent to an endpoint of type " + names[here] +
			", but we wanted an endpoint of type " + names[r.EndpointType])
	}
	if r.Version == 0 {
		resp.ErrorCode = kerr.InvalidRequest.Code
	}
	return false
}
