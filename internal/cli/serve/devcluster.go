package serve

import (
	"context"
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/node/localcluster"
)

// devBrokersMax bounds --brokers. Each broker is also a voter.
const devBrokersMax = 9

// devCluster runs `quire dev` with several brokers until a signal arrives.
func devCluster(c devRun, o localcluster.Options) int {
	o.Properties = func(int) map[string]string { return c.properties() }
	cluster, err := localcluster.Start(context.Background(), o)
	if err != nil {
		return c.Fail(err)
	}
	var nodes strings.Builder
	for _, id := range cluster.IDs() {
		fmt.Fprintf(&nodes, "  broker %d: %s, metrics at http://%s/metrics\n", id, cluster.Addr(id), cluster.Node(id).AdminAddr())
	}
	fmt.Fprintf(c.Env.Stdout, `%d brokers serve Kafka clients. Ctrl-C stops them and deletes their data.

%s
Try, in another terminal:

  export QUIRE_BOOTSTRAP_SERVER=%[3]s
  quire topic create orders --partitions 3
  echo hello | quire produce orders
  quire consume orders
  quire cluster status

`, o.Nodes, nodes.String(), cluster.Addr(1))
	return c.serve(cluster.Addr(1), cluster.Node(1).ConsoleURL(), func(context.Context) error { return cluster.Close() })
}
