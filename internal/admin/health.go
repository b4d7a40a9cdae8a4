package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
)

// A Finding is one entry of /health: something that is wrong, with its cause and its fix.
type Finding = findings.Finding

// SubjectPartitions is the subject of findings about leaders and ISRs.
const SubjectPartitions = "partitions"

const (
	// namesShown is how many partitions or segments a finding names.
	namesShown = 3
	// voterPatience is how long a voter may be silent or behind.
	voterPatience = 3 * time.Second
)

func (a *Server) showHealth(w http.ResponseWriter, r *http.Request) { writeJSON(w, a.health(r)) }

func (a *Server) clusterFindings(ctx context.Context) []Finding {
	img := a.node.Image()
	return slices.Concat(a.voterFindings(ctx), brokerFindings(img), a.partitionFindings(ctx, img), internalTopicFindings(img),
		a.backupFindings(img), findings.DeadLetterTopics(img, a.node.Config(img)))
}

func (a *Server) health(r *http.Request) []Finding {
	all := append(a.nodeFindings(), a.storeFindings(r.Context())...)
	if isLocal(r) {
		return all
	}
	all = append(all, a.clusterFindings(r.Context())...)
	fix := fmt.Sprintf("check that it runs, and that node %d reaches its inter-broker listener", a.node.ID)
	unreachable := func(err error) Finding { return findings.New(true, findings.Broker, err.Error(), fix) }
	return oneWithoutLeader(append(all, gather(a, r, unreachable)...))
}

// oneWithoutLeader keeps one of the findings that every node has while the quorum has no leader. A voter's names the silent voters.
func oneWithoutLeader(all []Finding) []Finding {
	var kept Finding
	for _, f := range all {
		first := f.NoLeader != 0 && kept.NoLeader == 0
		if first || f.NoLeader == findings.NoLeaderWithSilentVoters {
			kept = f
		}
	}
	if kept.NoLeader == 0 {
		return all
	}
	kept.NoLeader = 0
	others := slices.DeleteFunc(all, func(f Finding) bool { return f.NoLeader != 0 })
	return slices.Insert(others, 0, kept)
}

// quorumProblem returns the finding of a quorum.Problem, whose text includes the fix.
func quorumProblem(node int32, err error) Finding {
	f := findings.New(true, findings.Quorum, fmt.Sprintf("node %d: %v", node, err), "")
	if noLeader, ok := errors.AsType[*quorum.NoLeaderError](err); ok {
		f.NoLeader = findings.NoLeaderOnly
		if len(noLeader.Silent) > 0 {
			f.NoLeader = findings.NoLeaderWithSilentVoters
		}
	}
	return f
}

func abridge(names []string) string {
	if len(names) > namesShown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namesShown], ", "), len(names)-namesShown)
	}
	return strings.Join(names, ", ")
}

func (a *Server) nodeFindings() []Finding {
	all := []Finding{}
	if err := a.node.Quorum.Problem(); err != nil {
		all = append(all, quorumProblem(a.node.ID, err))
	}
	if corrupt := a.node.Scrub().Unrepaired; len(corrupt) > 0 {
		all = append(all, findings.New(true, findings.Corruption, fmt.Sprintf("broker %d has not repaired %s", a.node.ID, abridge(corrupt)),
			"bring another replica into the ISR; quire explain events shows why the repair failed"))
	}
	if diverged := a.node.Scrub().Diverged; len(diverged) > 0 {
		all = append(all, findings.New(true, findings.Corruption, "replicas have diverged: "+abridge(diverged),
			"the higher epoch has the acknowledged records: stop the broker with the lower epoch, move its directory of the partition out of log.dirs, and start it"))
	}
	return append(all, a.dataFindings()...)
}

func (a *Server) voterFindings(ctx context.Context) (all []Finding) {
	img := a.node.Image()
	if a.node.Quorum.Sole() && len(slices.Collect(img.Controllers())) < 2 || a.node.Quorum.Status().Load().Leader < 0 { // nodeFindings reports a missing leader
		return nil
	}
	q, err := a.describeQuorum(ctx)
	if err != nil {
		return []Finding{findings.New(true, findings.Quorum, "the active controller does not answer: "+err.Error(), "start a majority of the controllers, and check the network to their listeners")}
	}
	return append(quorumFindings(q), toleranceFindings(img, q)...)
}

func toleranceFindings(img *metadata.Image, q *kmsg.DescribeQuorumResponseTopicPartition) []Finding {
	var now int64 // by the leader's clock
	hosts, votes := map[string]int{}, map[int32]bool{}
	for _, v := range q.CurrentVoters {
		now, votes[v.ReplicaID] = max(now, v.LastFetchTimestamp), true
		if c := img.Controller(v.ReplicaID); c != nil && len(c.Endpoints) > 0 {
			if host := c.Endpoints[0].Host; host != "" && !config.IsLoopback(host) && !net.ParseIP(host).IsUnspecified() {
				hosts[host]++
			}
		}
	}
	var observers []int32
	for _, o := range q.Observers {
		if img.Controller(o.ReplicaID) != nil && !votes[o.ReplicaID] && now-o.LastFetchTimestamp <= voterPatience.Milliseconds() {
			observers = append(observers, o.ReplicaID)
		}
	}
	slices.Sort(observers)
	observers = slices.Compact(observers) // one that has a new disk is still listed with its former one
	return findings.Voters(len(q.CurrentVoters), observers, hosts)
}

// IsInternal reports whether a topic holds the state of a coordinator or of tiered storage.
func IsInternal(topic string) bool {
	return coordinator.IsInternalTopic(topic) || topic == metadata.RemoteLogMetadataTopic
}

// internalLast returns the items with those of internal topics at the end, and otherwise in their order.
func internalLast[T any](items []T, topicOf func(T) string) []T {
	var others, internal []T
	for _, item := range items {
		if IsInternal(topicOf(item)) {
			internal = append(internal, item)
		} else {
			others = append(others, item)
		}
	}
	return append(others, internal...)
}

func internalTopicFindings(img *metadata.Image) (all []Finding) {
	brokers := len(slices.Collect(img.Brokers()))
	for t := range img.Topics() {
		if IsInternal(t.Name) {
			fewest := brokers
			for _, p := range t.Partitions {
				fewest = min(fewest, len(p.Replicas))
			}
			all = append(all, findings.InternalTopic(t.Name, fewest, brokers)...)
		}
	}
	return all
}

func quorumFindings(q *kmsg.DescribeQuorumResponseTopicPartition) (all []Finding) {
	var now int64 // by the leader's clock
	for _, v := range q.CurrentVoters {
		now = max(now, v.LastFetchTimestamp)
	}
	for _, v := range q.CurrentVoters {
		switch {
		case balancer.Replaced(q, v):
			all = append(all, findings.New(true, findings.Quorum, fmt.Sprintf("voter %d runs with a new metadata directory, so it is an observer and cannot vote", v.ReplicaID),
				fmt.Sprintf("run quire cluster add-voter %d", v.ReplicaID)))
		case now-v.LastFetchTimestamp > voterPatience.Milliseconds():
			all = append(all, findings.New(true, findings.Quorum, fmt.Sprintf("voter %d does not answer the active controller %d; the quorum needs %d of its %d voters",
				v.ReplicaID, q.LeaderID, len(q.CurrentVoters)/2+1, len(q.CurrentVoters)), "start it, or check its controller listener; stop no other voter meanwhile"))
		case v.LogEndOffset < q.HighWatermark && now-v.LastCaughtUpTimestamp > voterPatience.Milliseconds():
			all = append(all, findings.New(false, findings.Quorum, fmt.Sprintf("voter %d is %d metadata records behind", v.ReplicaID, q.HighWatermark-v.LogEndOffset),
				"check its network, and the free space and latency of its metadata disk"))
		}
	}
	return all
}

func (a *Server) describeQuorum(ctx context.Context) (*kmsg.DescribeQuorumResponseTopicPartition, error) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout/2)
	defer cancel()
	resp, err := (&kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{
		{Topic: storage.MetadataPartition.Topic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}},
	}}).RequestWith(ctx, a.node.Controller)
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errors.New("the response lacks the metadata partition"))
	}
	q := &resp.Topics[0].Partitions[0]
	return q, kerr.ErrorForCode(q.ErrorCode)
}

func brokerFindings(img *metadata.Image) (all []Finding) {
	maintenance := img.Operations().Maintenance
	for b := range img.Brokers() {
		cause := "it is down, still starting, or cannot reach the controllers"
		if b.InControlledShutdown {
			cause = "it was shut down"
		}
		if b.Fenced && slices.Contains(maintenance, b.ID) {
			all = append(all, findings.New(false, findings.Broker, fmt.Sprintf("broker %d is down for maintenance", b.ID),
				fmt.Sprintf("start it, and run quire cluster maintenance %d --end", b.ID)))
		} else if b.Fenced {
			all = append(all, findings.New(true, findings.Broker, fmt.Sprintf("broker %d is fenced: %s", b.ID, cause),
				fmt.Sprintf("start it and read its log; if it is permanently lost, run quire cluster decommission %d", b.ID)))
		}
	}
	return all
}
