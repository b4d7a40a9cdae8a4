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
	// Decommissioned has the former brokers, each with its item of the config balancer.state.decommissioned.
	Decommissioned map[int32]string `json:"decommissioned"`
	// Outdated says why the report may not be current, and is empty if it is.
	Outdated string `json:"outdated,omitempty"`
	// Unsupported are the voters that run Kafka. They would not carry out operations.
	Unsupported []int32 `json:"unsupported,omitempty"`
	// Unstoppable are the brokers in maintenance that run and must not stop now.
	Unstoppable []int32 `json:"unstoppable,omitempty"`
	// Fenced are the brokers that are not up although they run.
	Fenced []int32 `json:"fenced,omitempty"`
	// Unfit are the brokers that are up, and that the controller has taken out of service.
	Unfit []int32 `json:"unfit,omitempty"`
	// Stop is set if the query names a node for maintenance.
	Stop *StopReport `json:"stop,omitempty"`
}

// A StopReport says whether a node can stop.
type StopReport struct {
	Obstacles []balancer.Obstacle `json:"obstacles"`
	Risks     []balancer.Obstacle `json:"risks"`
	// Leads is the number of partitions that the node still leads.
	Leads int `json:"leads"`
	// Unchecked are the other nodes that have not reported whether their disks take writes.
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

// clusterReport reports on the cluster as if the operations in the query had been started.
// The report's Operations lists only those that are really running.
func (a *Server) clusterReport(r *http.Request, view *health.View) (*ClusterReport, error) {
	report := &ClusterReport{Decommissioned: map[int32]string{}, Fenced: view.FencedButRunning(), Unfit: view.Unfit()}
	img := view.Image
	cluster := view.Cluster(a.node.Balancer(img), a.loads(r, view))
	if view.Outdated != nil {
		report.Outdated = describeOutdated(view)
	}
	running := img.Operations()
	query := r.URL.Query()
	if err := addOperations(cluster, img, query); err != nil {
		return nil, err
	}
	if query.Has("maintenance") {
		maintenance := cluster.Operations.Maintenance // addOperations has added the node in the query
		id := maintenance[slices.IndexFunc(maintenance, func(id int32) bool { return fmt.Sprint(id) == query.Get("maintenance") })]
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
		if v.Up && v.ID != a.node.ID && !img.HasQuiresRules(v.ID) {
			report.Unsupported = append(report.Unsupported, v.ID)
		}
	}
	return report, nil
}

// loads returns the load of each broker that reports one.
func (a *Server) loads(r *http.Request, view *health.View) map[int32]*balancer.Load {
	loads := map[int32]*balancer.Load{}
	if view.Image.Broker(a.node.ID) != nil {
		loads[a.node.ID] = a.node.Load()
	}
	req := routeRequest(r.Context(), "/cluster/load", nil)
	for _, got := range ask[*balancer.Load](a.peers, req, a.peers.balancingPeers(r, view), nil) {
		if got.Err == nil && got.Value != nil {
			loads[got.From] = got.Value
		}
	}
	return loads
}

// balancingPeers returns the peers that answer, and whose release has the balancer.
func (ps *peerSet) balancingPeers(r *http.Request, view *health.View) []int32 {
	return slices.DeleteFunc(ps.of(r), func(id int32) bool { return view.WontAnswer(id) || !view.Image.HasQuiresRules(id) })
}

// addOperations adds the operations that a query names to the balancer's model of the cluster.
func addOperations(c *balancer.Cluster, img *metadata.Image, query url.Values) error {
	o := &c.Operations
	o.Rebalance = o.Rebalance || query.Get("rebalance") == "true"
	for key, list := range map[string]*[]int32{"decommission": &o.Decommission, "maintenance": &o.Maintenance} {
		for _, text := range query[key] {
			if err := addNode(c, img, key, list, text); err != nil {
				return err
			}
		}
	}
	for _, text := range query["replication"] {
		if err := addReplication(c, img, text); err != nil {
			return err
		}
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

// addNode adds the node id in text to the list of the operation key, which is "decommission" or "maintenance".
func addNode(c *balancer.Cluster, img *metadata.Image, key string, list *[]int32, text string) error {
	n, err := strconv.ParseInt(text, 10, 32)
	id := int32(n)
	if err != nil || fmt.Sprint(id) != text {
		return fmt.Errorf("%s: %q is not a node id", key, text)
	}
	_, former := img.FormerBroker(id)
	alreadyDecommissioned := key == "decommission" && former
	if slices.Contains(*list, id) || alreadyDecommissioned {
		return nil
	}
	isVoter := c.Quorum.Votes(id)
	if c.Broker(id) != nil || (isVoter && key == "maintenance") {
		*list = append(*list, id)
		return nil
	}
	if isVoter {
		return fmt.Errorf("node %d is a controller and no broker: run quire cluster remove-voter %[1]d", id)
	}
	var brokers []string
	for _, b := range c.Brokers {
		brokers = append(brokers, fmt.Sprint(b.ID))
	}
	return fmt.Errorf("there is no broker %d; the brokers are %s", id, strings.Join(brokers, ", "))
}

// addReplication adds the change of a replication factor, which text gives as TOPIC:FACTOR.
func addReplication(c *balancer.Cluster, img *metadata.Image, text string) error {
	topic, number, _ := strings.Cut(text, ":")
	factor, err := strconv.Atoi(number)
	wanted := map[string]int{} // a copy, since the old map may belong to the image
	switch {
	case err != nil || factor < 1:
		return fmt.Errorf("replication: %q is not TOPIC:FACTOR", text)
	case topic == metadata.AllTopics: // it replaces the changes of single topics
	case img.Topic(topic) == nil:
		return fmt.Errorf("there is no topic %q", topic)
	default:
		maps.Copy(wanted, c.Operations.Replication)
	}
	wanted[topic] = factor
	c.Operations.Replication = wanted
	return nil
}
