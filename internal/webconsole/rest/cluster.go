package rest

import (
	"net/url"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire/peer"
)

type cluster struct {
	Gaps
	health.Counts
	ID         string   `json:"id"`
	Topics     int      `json:"topics"`
	Internal   int      `json:"internalTopics"` // of Topics
	Partitions int      `json:"partitions"`
	Brokers    []broker `json:"brokers"`
	Quorum     *quorum  `json:"quorum"`
	// Versions has what each node runs, if it has answered.
	Versions map[int32]string `json:"versions"`
}

type broker struct {
	ID    int32              `json:"id"`
	State health.BrokerState `json:"state"`
	// Down means that it is fenced or unreachable, and has not answered.
	Down      bool     `json:"down"`
	Rack      *string  `json:"rack"`
	Endpoints []string `json:"endpoints"`
	Usage     *usage   `json:"usage"`
}

// A usage holds counters, from which the browser derives rates.
type usage struct {
	Broker int32 `json:"broker"`
	trafficSample
	Connections int    `json:"connections"`
	Leaders     int    `json:"leaders"`
	Disks       []disk `json:"disks"`
	// History and Console are empty on a broker without a console.
	History []trafficSample `json:"history,omitempty"`
	Console string          `json:"console,omitempty"`
}

type disk struct {
	Path        string `json:"path"`
	Online      bool   `json:"online"`
	TotalBytes  int64  `json:"totalBytes"`
	UsableBytes int64  `json:"usableBytes"`
	LogBytes    int64  `json:"logBytes"`
}

type quorum struct {
	Leader        int32           `json:"leader"`
	Epoch         int32           `json:"epoch"`
	HighWatermark int64           `json:"highWatermark"`
	Replicas      []quorumReplica `json:"replicas"`
}

type quorumReplica struct {
	ID        int32 `json:"id"`
	Voter     bool  `json:"voter"`
	LogEnd    int64 `json:"logEndOffset"`
	LastFetch int64 `json:"lastFetch"`
}

func describeCluster(c *call) (any, error) {
	return gather(c, nil, c.usage, func(usages []usage, gaps Gaps) (any, error) {
		v := cluster{Gaps: gaps, ID: c.node.ClusterID, Topics: c.img.TopicCount(), Partitions: c.img.PartitionCount(), Brokers: c.brokers(usages)}
		v.Versions = c.view().Versions()
		for t := range c.img.Topics() {
			if c.view().Count(&v.Counts, t); hiddenByDefault(t.Name) {
				v.Internal++
			}
		}
		switch v.Quorum = quorumOf(c.view().Quorum); {
		case c.view().Behind:
			v.Missing = append(v.Missing, c.view().Outdated.Error())
		case v.Quorum == nil:
			v.Missing = append(v.Missing, "no active controller answers, so this is the last known state") // a finding has the cause
		}
		return v, nil
	})
}

func (c *call) brokers(usages []usage) (all []broker) {
	for b := range c.img.Brokers() {
		v := broker{ID: b.ID, Rack: b.Rack, State: c.view().BrokerState(b), Down: c.view().Down(b)}
		if i := slices.IndexFunc(usages, func(u usage) bool { return u.Broker == b.ID }); i >= 0 {
			v.Usage = &usages[i]
		}
		for _, e := range b.Endpoints {
			v.Endpoints = append(v.Endpoints, e.Listener+"://"+peer.Address(e.Host, e.Port))
		}
		all = append(all, v)
	}
	return all
}

func (c *call) usage() ([]usage, error) {
	u := usage{
		Broker: c.node.ID, trafficSample: c.traffic(c.img), Connections: c.node.Server().Connections(),
		History: c.history.list(), Console: c.node.ConsoleURL(),
	}
	for t := range c.img.Topics() {
		for range c.led(t) {
			u.Leaders++
		}
	}
	if !c.session.Has(acl.Alter, acl.Cluster, acl.ClusterName) { // what /metrics needs on a Kafka listener
		u.BytesIn, u.BytesOut, u.Connections = -1, -1, -1
		u.History = nil
	}
	for _, dir := range c.node.Logs.Dirs() {
		d := disk{Path: dir.Path, Online: dir.Err == nil, TotalBytes: dir.Usage.Total, UsableBytes: dir.Usage.Usable}
		for _, l := range dir.Logs {
			d.LogBytes += l.Size()
		}
		u.Disks = append(u.Disks, d)
	}
	return []usage{u}, nil
}

func quorumOf(p *kmsg.DescribeQuorumResponseTopicPartition) *quorum {
	if p == nil {
		return nil
	}
	q := &quorum{Leader: p.LeaderID, Epoch: p.LeaderEpoch, HighWatermark: p.HighWatermark}
	for i, r := range slices.Concat(p.CurrentVoters, p.Observers) {
		q.Replicas = append(q.Replicas, quorumReplica{r.ReplicaID, i < len(p.CurrentVoters), r.LogEndOffset, r.LastFetchTimestamp})
	}
	return q
}

type clusterHealth struct {
	health.Report
	// Tolerance completes a sentence that begins with "the cluster".
	Tolerance string `json:"tolerance"`
	// Findings is null if the caller may not see them.
	Findings []admin.Finding `json:"findings"`
}

func describeHealth(c *call) (any, error) {
	var v clusterHealth
	if c.session.Has(acl.Alter, acl.Cluster, acl.ClusterName) {
		var view *health.View
		view, v.Findings = c.node.Admin.Health(c.ctx)
		v.Report = view.Report(v.Findings)
	} else {
		v.Report = c.view().Report([]admin.Finding{findings.NotChecked("the logs, disks and groups", "that needs Alter on the cluster")})
	}
	v.Tolerance = manage.DescribeTolerance(v.Survives)
	return v, nil
}

// listFindings, listEvents and showTimeline cover every topic and group. They need ALTER on the cluster, as on a Kafka listener.
func listFindings(c *call) (any, error) {
	return map[string]any{"findings": c.node.Admin.Findings(c.ctx)}, nil
}

func listEvents(c *call) (any, error) {
	limit := strconv.FormatInt(c.number("limit", 100, 1, 1000), 10)
	query := url.Values{"topic": c.query["topic"], "partition": c.query["partition"], "limit": {limit}}
	return map[string]any{"events": c.node.Admin.StorageEvents(c.ctx, query)}, c.invalid
}

func showTimeline(c *call) (any, error) {
	return map[string]any{"events": c.node.Admin.Timeline(c.ctx, int(c.number("limit", 100, 1, 1000)))}, c.invalid
}
