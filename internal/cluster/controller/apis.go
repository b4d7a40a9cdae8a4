package controller

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/quorum"
)

// An API is a request type that the active controller handles. Its versions are those of Kafka 4.4.
type API struct {
	Key      kmsg.Key
	Min, Max int16
	// Admin means that clients send the request and brokers forward it. Other requests come from the nodes themselves.
	Admin  bool
	handle func(*Controller, context.Context, kmsg.Request) kmsg.Response
}

func api[Req kmsg.Request, Resp kmsg.Response](
	minVersion, maxVersion int16, admin bool, handle func(*Controller, context.Context, Req) Resp,
) API {
	var zero Req
	return API{kmsg.Key(zero.Key()), minVersion, maxVersion, admin, func(c *Controller, ctx context.Context, r kmsg.Request) kmsg.Response {
		return handle(c, ctx, r.(Req))
	}}
}

// APIs lists what Handle answers.
var APIs = []API{
	api(2, 7, true, (*Controller).CreateTopics),
	api(1, 6, true, (*Controller).DeleteTopics),
	api(1, 3, true, (*Controller).CreateACLs),
	api(1, 3, true, (*Controller).DeleteACLs),
	api(0, 2, true, (*Controller).AlterConfigs),
	api(0, 3, true, (*Controller).CreatePartitions),
	api(1, 3, true, (*Controller).createToken),
	api(1, 2, true, (*Controller).renewToken),
	api(1, 2, true, (*Controller).expireToken),
	api(0, 2, true, (*Controller).ElectLeaders),
	api(0, 1, true, (*Controller).IncrementalAlterConfigs),
	api(0, 1, true, (*Controller).AlterPartitionReassignments),
	api(0, 1, true, (*Controller).AlterClientQuotas),
	api(0, 0, true, (*Controller).AlterScramCredentials),
	api(0, 2, true, (*Controller).UpdateFeatures),
	api(0, 0, true, (*Controller).UnregisterBroker),
	api(0, 0, true, (*Controller).UnregisterController),
	api(0, 2, true, (*Controller).describeQuorum),
	api(0, 1, true, (*Controller).addVoter),
	api(0, 0, true, (*Controller).removeVoter),
	api(0, 0, false, (*Controller).updateVoter),
	api(2, 3, false, (*Controller).AlterPartition),
	api(0, 4, false, (*Controller).RegisterBroker),
	api(0, 2, false, (*Controller).Heartbeat),
	api(0, 0, false, (*Controller).AllocateProducerIDs),
	api(0, 0, false, (*Controller).RegisterController),
	api(0, 0, false, (*Controller).AssignReplicasToDirs),
}

func apiOf(req kmsg.Request) API {
	return APIs[slices.IndexFunc(APIs, func(a API) bool { return a.Key.Int16() == req.Key() })]
}

// deposedKey is the context key of a *bool, which Handle returns as its result deposed.
type deposedKey struct{}

// noteDeposed makes Handle return deposed if err means that this is not the active controller. It returns err.
func noteDeposed(ctx context.Context, err error) error {
	if deposed, ok := ctx.Value(deposedKey{}).(*bool); ok && errors.Is(err, quorum.ErrNotLeader) {
		*deposed = true
	}
	return err
}

// Handle answers a request that APIs lists. If this is not the active controller, deposed is true and the response has the matching
// error code. Operations on single resources are authorized for the session in ctx.
func (c *Controller) Handle(ctx context.Context, req kmsg.Request) (resp kmsg.Response, deposed bool) {
	a := apiOf(req)
	resp = a.handle(c, context.WithValue(ctx, deposedKey{}, &deposed), req)
	if a.Admin && !deposed && a.Key != kmsg.DescribeQuorum {
		c.awaitBrokers(ctx)
	}
	return resp, deposed
}

// Refuse returns the response that fails a whole request with err.
func Refuse(req kmsg.Request, err error) kmsg.Response {
	return apiOf(req).handle(&Controller{refusal: err}, context.Background(), req)
}
