package client

import (
	"context"
	"fmt"
	"maps"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The endpoints that DescribeCluster lists.
const (
	BrokerEndpoints     int8 = 1
	ControllerEndpoints int8 = 2
)

// NewAdminFor makes a client of --bootstrap-server, or of --bootstrap-controller, in which case it speaks with the active
// controller alone. Neither or both is the caller's complaint.
func NewAdminFor(observer Observer, props Properties, servers, controllers string) (*Admin, error) {
	if servers != "" || controllers == "" {
		props["bootstrap.servers"] = servers
		return NewAdmin(observer, props, "adminclient-1")
	}
	props["bootstrap.servers"] = controllers
	a, err := NewAdmin(observer, props, "adminclient-1")
	if err == nil {
		a.controllers = &controllerRoute{observer: observer, props: props}
	}
	return a, err
}

// controllerRoute finds the active controller. Controllers answer no Metadata request, so the client cannot do it by itself.
type controllerRoute struct {
	observer Observer
	props    Properties
	active   *Admin // nil until found
}

// request sends a request to the active controller; DescribeCluster goes to whom the user named, a BrokerRequest to its node.
func (r *controllerRoute) request(ctx context.Context, a *Admin, req kmsg.Request) (kmsg.Response, error) {
	if _, ok := req.(*kmsg.DescribeClusterRequest); ok {
		return r.describe(ctx, a)
	}
	if to, ok := req.(*BrokerRequest); ok {
		one, err := r.connect(ctx, a, to.Broker)
		if err != nil {
			return nil, err
		}
		defer one.Close()
		return one.anySeed().RetriableRequest(ctx, to.Request)
	}
	if r.active == nil {
		var err error
		if r.active, err = r.connect(ctx, a, activeController); err != nil {
			return nil, err
		}
	}
	return r.active.anySeed().RetriableRequest(ctx, req)
}

const activeController = -1

// connect makes a client of the controller with an id, or of activeController.
func (r *controllerRoute) connect(ctx context.Context, a *Admin, id int32) (*Admin, error) {
	resp, err := r.describe(ctx, a)
	if err != nil {
		return nil, err
	}
	if err := BrokerError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	if id == activeController {
		id = resp.ControllerID
	}
	for _, b := range resp.Brokers {
		if b.NodeID == id {
			props := maps.Clone(r.props)
			props["bootstrap.servers"] = net.JoinHostPort(b.Host, fmt.Sprint(b.Port))
			return NewAdmin(r.observer, props, "adminclient-1")
		}
	}
	return nil, NoBrokerError("describeCluster")
}

func (r *controllerRoute) describe(ctx context.Context, a *Admin) (*kmsg.DescribeClusterResponse, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType = ControllerEndpoints
	resp, err := a.anySeed().RetriableRequest(ctx, req)
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.DescribeClusterResponse), nil
}

func (r *controllerRoute) close() {
	if r.active != nil {
		r.active.Close()
	}
}

// anySeed is one of the addresses that the user gave.
func (a *Admin) anySeed() *kgo.Broker { return a.Client.SeedBrokers()[0] }

// RequireBrokers returns the error of a call that controllers do not serve, or nil if this client talks to brokers.
func (a *Admin) RequireBrokers() error {
	if a.controllers == nil {
		return nil
	}
	return NewError(kerr.UnsupportedEndpointType,
		"This Admin API is not yet supported when communicating directly with the controller quorum.")
}
