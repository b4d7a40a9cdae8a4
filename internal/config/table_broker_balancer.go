package config

import "regexp"

// brokerBalancer: moving replicas between brokers. Only the cluster default and the properties file count, not a broker's own dynamic value.
var brokerBalancer = []Option{
	{Key: "balancer.auto.enable", Type: Boolean, Default: "false", Mode: ClusterWide, Own: true,
		Doc: "Whether the controller fills new brokers, replaces the replicas of dead ones and relieves filling disks by itself."},
	{Key: "balancer.dead.broker.ms", Type: Long, Default: "900000", Check: atLeast(1000), Mode: ClusterWide, Own: true,
		Doc: "With balancer.auto.enable, how long a broker must be fenced before its replicas are replaced."},
	{Key: "balancer.disk.percent", Type: Int, Default: "85", Check: between(10, 100), Mode: ClusterWide, Own: true,
		Doc: "No move fills a disk beyond this share of the space that logs can use, and a rebalance relieves a disk that is beyond it."},
	{Key: "balancer.state.decommission", Type: List, Whole: eachMatches(`\d{1,10}`, "a node id"), Mode: ClusterWide, Own: true,
		Doc: "Brokers that are being decommissioned. quire cluster decommission sets it."},
	{Key: "balancer.state.decommissioned", Type: List, Mode: ClusterWide, Own: true,
		Doc: "Brokers that were decommissioned, with their directory ids. The controller sets it."},
	{Key: "balancer.state.maintenance", Type: List, Whole: eachMatches(`\d{1,10}`, "a node id"), Mode: ClusterWide, Own: true,
		Doc: "Nodes in maintenance. quire cluster maintenance sets it."},
	{Key: "balancer.state.moves", Type: List, Mode: ClusterWide, Own: true,
		Doc: "The reassignments that the balancer runs. The controller sets it."},
	{Key: "balancer.state.rebalance", Type: Boolean, Default: "false", Mode: ClusterWide, Own: true,
		Doc: "Whether a rebalance runs. quire cluster rebalance sets it."},
	{Key: "balancer.state.replication", Type: List, Whole: eachMatches(`(\*|[\w.-]+):[1-9]\d{0,3}`, "TOPIC:FACTOR"), Mode: ClusterWide, Own: true,
		Doc: "Replication factors that are being changed. quire topic set-replication sets it."},
	{Key: "balancer.state.throttle", Type: Long, NoDefault: true, Check: atLeast(1), Mode: ClusterWide, Own: true,
		Doc: "Replaces balancer.throttle.bytes.per.second until the running operations end. Their --throttle sets it."},
	{Key: "balancer.throttle.bytes.per.second", Type: Long, Default: "33554432", Check: atLeast(1), Mode: ClusterWide, Own: true,
		Doc: "Rate at which each broker sends, and receives, the existing records of the balancer's moves."},
}

func eachMatches(pattern, what string) Whole {
	return func(key string, items []string) string {
		whole := regexp.MustCompile(`^(?:` + pattern + `)$`)
		for _, item := range items {
			if !whole.MatchString(item) {
				return head(key, item) + "each item must be " + what
			}
		}
		return ""
	}
}
