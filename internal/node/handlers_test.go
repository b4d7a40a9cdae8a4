package node

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/wire"
)

// Protocol constants and documented limits.
const (
	resourceTopic         = kmsg.ConfigResourceTypeTopic
	resourceBroker        = kmsg.ConfigResourceTypeBroker
	resourceBrokerLogger  = kmsg.ConfigResourceTypeBrokerLogger
	resourceClientMetrics = kmsg.ConfigResourceTypeClientMetrics
	resourceGroup         = kmsg.ConfigResourceTypeGroupConfig

	metadataTopic   = "__cluster_metadata"
	matchDefault    = 1
	matchAny        = 2
	consumerReplica = -1
	fetchReplicaMin = 11
	fetchDivergeMin = 12

	latestTime               = -1
	earliestTime             = -2
	earliestLocalTime        = -4
	latestTieredTime         = -5
	earliestPendingTieredAge = -6

	partitionSeriesMax   = 1000
	requestPartitionsMax = 1 << 18
	outOfRangeMax        = 32
)

// handle handles a request without a connection.
func (n *Node) handle(ctx context.Context, req *wire.Request) wire.Response {
	return n.services.served[slices.IndexFunc(n.services.served, func(a wire.API) bool { return a.Key == req.Key })].Handle(ctx, req)
}

// call is handle for a decoded request.
func call[R kmsg.Response](n *Node, r kmsg.Request) R {
	return n.handle(context.Background(), wire.NewRequest(r.Key(), r.GetVersion(), nil, r.AppendTo(nil))).Message().(R)
}
