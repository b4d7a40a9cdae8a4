package admin

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/metadata"
)

// A ClusterReport is the answer of /cluster.
type ClusterReport struct {
	balancer.Report
	// Decommissioned are the former brokers, with their items of balancer.state.decommissioned.
	Decommissioned map[int32]string `json:"decommissioned"`
	// Outdated says why the report may not be current, and is empty if it is.
	Outdated string `json:"outdated,omitempty"`
	// Unsupported are the voters that run Kafka or an older release. They would not carry out operations.
	Unsupported []int32 `json:"unsupported,omitempty"`
	// Unstoppable are the brokers in maintenance that run and must not stop now.
	Unstoppable []int32 `json:"unstoppable,omitempty"`
	// Fenced are the brokers that are not up although they run.
	Fenced []int32 `json:"fenced,omitempty"`
	// Stop is set if the query names a node for maintenance.
	Stop *StopReport `json:"stop,omitempty"`
}

// A StopReport says whether a node can stop.
type StopReport struct {
	Obstacles []balancer.Obstacle `json:"obstacles"`
	Risks     []balancer.Obstacle `json:"risks"`
	// Leads counts the leaderships that it has yet to hand over.
	Leads int `json:"leads"`
	// Unchecked are the other nodes that have not said whether their disks take writes.
	Unchecked []int32 `json:"unchecked,omitempty"`
}

func (a *Server) showLoad(w http.ResponseWriter, _ *http.Request) { writeJSON(w, a.node.Load()) }

func (a *Server) showCluster(w http.ResponseWriter, r *http.Request) {
	var report any
	var err error
	if r.FormValue("status") == "true" {
		report, err = a.status(r)
	} else {
		report, err = a.clusterReport(r, a.views.awaitView(r.Context(), isLocal(r)))
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	} else {
		writeJSON(w, report)
	}
}

// Cluster returns the result of /cluster. It fails only for a bad query.
func (a *Server) Cluster(ctx context.Context, query url.Values) (*ClusterReport, error) {
	return a.clusterReport(routeRequest(ctx, "/cluster", query), a.views.view(ctx))
}

// clusterReport reports on the cluster as if the operations in the query had been started. Operations is what really runs.
func (a *Server) clusterReport(r *http.Request, view *health.View) (*ClusterReport, error) {
	report := &ClusterReport{Decommissioned: map[int32]string{}, Fenced: view.FencedButRunning()}
	img := view.Image
	cluster := view.Cluster(a.node.Balancer(img), a.loads(r, view))
	if view.Outdated != nil {
		report.Outdated = describeOutdated(view)
	}
	running, query := img.Operations(), r.URL.Query()
	if err := addOperations(cluster, img, query); err != nil {
		return nil, err
	}
	if query.Has("maintenance") {
		id := cluster.Operations.Maintenance[slices.IndexFunc(cluster.Operations.Maintenance, func(id int32) bool { return fmt.Sprint(id) == query.Get("maintenance") })]
		report.Stop = &StopReport{Leads: cluster.Leads(id)}
		report.Stop.Unchecked = slices.DeleteFunc(view.Unreported(), func(other int32) bool { return other == id })
		report.Stop.Obstacles, report.Stop.Risks = cluster.CanStop(id)
	}
	for _, id := range running.Maintenance {
		if obstacles, _ := cluster.CanStop(id); len(obstacles) > 0 && img.Broker(id).Active() {
			report.Unstoppable = append(report.Unstoppable, id)
		}
	}
	report.Report = cluster.Report()
	report.Operations = running
	for _, b := range img.Decommissioned() {
		report.Decommissioned[b.ID] = b.String()
	}
	for _, v := range cluster.Quorum.Voters {
		if v.Up && v.ID != a.node.ID && !img.Balances(v.ID) {
			report.Unsupported = append(report.Unsupported, v.ID)
		}
	}
	return report, nil
}

// loads returns the load of each broker that says it.
func (a *Server) loads(r *http.Request, view *health.View) map[int32]*balancer.Load {
	loads := map[int32]*balancer.Load{}
	if view.Image.Broker(a.node.ID) != nil {
		loads[a.node.ID] = a.node.Load()
	}
	for _, got := range ask[*balancer.Load](a.peers, routeRequest(r.Context(), "/cluster/load", nil), a.peers.balancingPeers(r, view),
		nil) {
		if got.Err == nil && got.Value != nil {
			loads[got.From] = got.Value
		}
	}
	return loads
}

// balancingPeers are the peers that answer, and whose release knows the balancer.
func (ps *peerSet) balancingPeers(r *http.Request, view *health.View) []int32 {
	return slices.DeleteFunc(ps.of(r), func(id int32) bool { return view.Silent(id) || !view.Image.Balances(id) })
}

// addOperations adds those that a query names.
func addOperations(c *balancer.Cluster, img *metadata.Image, query url.Values) error {
	o := &c.Operations
	o.Rebalance = o.Rebalance || query.Get("rebalance") == "true"
	var brokers []string
	for _, b := range c.Brokers {
		brokers = append(brokers, fmt.Sprint(b.ID))
	}
	for key, list := range map[string]*[]int32{"decommission": &o.Decommission, "maintenance": &o.Maintenance} {
		for _, text := range query[key] {
			n, err := strconv.ParseInt(text, 10, 32)
			id := int32(n)
			_, former := img.FormerBroker(id)
			switch {
			case err != nil || fmt.Sprint(id) != text:
				return fmt.Errorf("%s: %q is not a node id", key, text)
			case slices.Contains(*list, id) || former && key == "decommission":
			case c.Broker(id) != nil || c.Quorum.Votes(id) && key == "maintenance":
				*list = append(*list, id)
			case c.Quorum.Votes(id):
				return fmt.Errorf("node %d is a controller and no broker: run quire cluster remove-voter %[1]d", id)
			default:
				return fmt.Errorf("there is no broker %d; the brokers are %s", id, strings.Join(brokers, ", "))
			}
		}
	}
	for _, text := range query["replication"] {
		topic, number, _ := strings.Cut(text, ":")
		factor, err := strconv.Atoi(number)
		switch {
		case err != nil || factor < 1:
			return fmt.Errorf("replication: %q is not TOPIC:FACTOR", text)
		case topic == metadata.AllTopics:
			o.Replication = nil
		case img.Topic(topic) == nil:
			return fmt.Errorf("there is no topic %q", topic)
		}
		wanted := map[string]int{}
		maps.Copy(wanted, o.Replication)
		o.Replication, wanted[topic] = wanted, factor
	}
	if query.Has("throttle") {
		rate, err := strconv.ParseInt(query.Get("throttle"), 10, 64)
		if err != nil || rate < 1 {
			return fmt.Errorf("throttle: %q is not a number of bytes per second", query.Get("throttle"))
		}
		c.Throttle = rate
	}
	return nil
}
