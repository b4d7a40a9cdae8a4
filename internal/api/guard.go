package api

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// guard wraps the handlers of a table in the memory budget, authorization, auditing and the request time quota. keeps I4
func (n *Node) guard(rows []wire.API, onController bool) []wire.API {
	rows = slices.Clone(rows)
	for i := range rows {
		key, handle := kmsg.Key(rows[i].Key), rows[i].Handle
		a := accessOf(key, onController)
		if size := listSizes[key]; size != nil {
			handle = n.reserving(size, handle)
		}
		if n.Authorizer != nil {
			handle = n.authorized(a, handle)
		}
		if n.Audit.Writes() && a.change {
			handle = n.audited(handle)
		}
		if a != betweenNodes && throttledByGuard(key) {
			handle = n.throttled(handle)
		}
		rows[i].Handle = handle
	}
	return rows
}

func (n *Node) authorized(a access, handle wire.Handler) wire.Handler {
	declared, open := a != access{}, a == public
	return func(ctx context.Context, req *wire.Request) wire.Response {
		req.Authorizer = n.Authorizer
		switch {
		case !declared:
			return wire.Close(fmt.Errorf("API %d declares no authorization", req.Key))
		case !open && !req.Session().Ready(): // clients retry after a disconnect, but not after a denial
			return wire.Close(fmt.Errorf(
				"the ACLs are not loaded yet, and %q is not in super.users, where the principals of all controllers must be",
				req.Session().Principal))
		case a.cluster != 0 && !req.Allowed(a.cluster, acl.Cluster, acl.ClusterName):
			return denyCluster(req, a.cluster)
		}
		return handle(ctx, req)
	}
}

func (n *Node) audited(handle wire.Handler) wire.Handler {
	return func(ctx context.Context, req *wire.Request) wire.Response {
		return handle(ctx, req).After(func(resp wire.Response) wire.Response {
			if r := kmsg.RequestForKey(req.Key); resp.Message() != nil && req.Decode(r) == nil {
				n.Audit.Change(req.Session(), r, resp.Message())
			}
			return resp
		})
	}
}

// denyCluster fails a whole request with CLUSTER_AUTHORIZATION_FAILED.
func denyCluster(req *wire.Request, op acl.Operation) wire.Response {
	r, denied := kmsg.RequestForKey(req.Key), kerr.ClusterAuthorizationFailed
	if r == nil { // a private API has no error codes
		return wire.Close(fmt.Errorf("%q needs %v on the cluster", req.Session().Principal, op))
	}
	if err := req.Decode(r); err != nil {
		return wire.Close(err)
	}
	if slices.ContainsFunc(controller.APIs, func(a controller.API) bool { return a.Admin && a.Key.Int16() == req.Key }) {
		return wire.Reply(controller.Refuse(r, denied))
	}
	switch r := r.(type) {
	case *kmsg.InitializeShareGroupStateRequest, *kmsg.ReadShareGroupStateRequest, *kmsg.WriteShareGroupStateRequest,
		*kmsg.DeleteShareGroupStateRequest, *kmsg.ReadShareGroupStateSummaryRequest:
		return wire.Reply(refuseShareState(r, denied))
	case *kmsg.AlterReplicaLogDirsRequest:
		return wire.Reply(refuseMoves(r, denied.Code))
	case *kmsg.DescribeUserSCRAMCredentialsRequest:
		resp := errorResponse(r, denied).(*kmsg.DescribeUserSCRAMCredentialsResponse)
		for range r.Users {
			resp.Results = append(resp.Results, kmsg.DescribeUserSCRAMCredentialsResponseResult{ErrorCode: denied.Code})
		}
		return wire.Reply(resp)
	}
	resp := errorResponse(r, denied)
	if message := reflect.ValueOf(resp).Elem().FieldByName("ErrorMessage"); message.Kind() == reflect.Pointer {
		// Kafka's tools print this, so it has Kafka's form. Quire has no network processors to number.
		message.Set(reflect.ValueOf(new(fmt.Sprintf("Request Request(processor=0, session=%s) needs %v permission.",
			req.Session().Principal, op))))
	}
	return wire.Reply(resp)
}

// errorResponse returns a response that has only its top-level error code set.
func errorResponse(r kmsg.Request, e *kerr.Error) kmsg.Response {
	resp := r.ResponseKind()
	reflect.ValueOf(resp).Elem().FieldByName("ErrorCode").SetInt(int64(e.Code))
	return resp
}

// fromBroker reports whether the client has the permission that brokers have.
func fromBroker(req *wire.Request) bool {
	return req.Has(acl.ClusterAction, acl.Cluster, acl.ClusterName)
}

// fromNode reports whether the client calls itself a Quire node. That proves nothing.
func fromNode(req *wire.Request) bool { return req.ClientID != nil && peer.IsClientID(*req.ClientID) }

// clusterOperations is the cluster's authorized-operations field.
func clusterOperations(req *wire.Request) int32 {
	if !req.Allowed(acl.Describe, acl.Cluster, acl.ClusterName) {
		return 0
	}
	return req.Session().Operations(acl.Cluster, acl.ClusterName)
}

// mayDescribeAll authorizes Describe on every topic.
func mayDescribeAll(req *wire.Request, topics []string) bool {
	return !slices.ContainsFunc(topics, func(t string) bool { return !req.Allowed(acl.Describe, acl.Topic, t) })
}

// topicDenial authorizes an operation on a topic that a request names by name or by id. It returns the error code, if any.
func topicDenial(req *wire.Request, img *metadata.Image, op acl.Operation, byID bool, name string, id [16]byte) int16 {
	if req.Authorizer == nil {
		return codeNone
	}
	if byID {
		t := img.TopicByID(id)
		if t == nil {
			return codeUnknownTopicID
		}
		name = t.Name
	}
	if !req.Allowed(op, acl.Topic, name) {
		return codeTopicAuthorization
	}
	return codeNone
}

// mayUseGroup authorizes the request of a group's member, and notes the group in the table of clients.
func mayUseGroup(req *wire.Request, group string) bool {
	allowed := req.Allowed(acl.Read, acl.Group, group)
	if allowed {
		req.Client().UsedGroup(group)
	}
	return allowed
}

// mayCreate authorizes the automatic creation of a topic.
func mayCreate(req *wire.Request, topic string) bool {
	return req.Has(acl.Create, acl.Cluster, acl.ClusterName) || req.Allowed(acl.Create, acl.Topic, topic)
}
