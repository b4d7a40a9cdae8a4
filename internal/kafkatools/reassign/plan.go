package reassign

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
)

// A partitionReplica is a partition on a broker.
type partitionReplica struct {
	client.TopicPartition
	broker int32
}

func (r partitionReplica) String() string { return fmt.Sprintf("%s-%d", r.TopicPartition, r.broker) }

// sortedReplicas are the keys of a map, by topic, partition and broker.
func sortedReplicas[V any](of map[partitionReplica]V) []partitionReplica {
	all := make([]partitionReplica, 0, len(of))
	for r := range of {
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b partitionReplica) int {
		return cmp.Or(cmp.Compare(a.broker, b.broker), client.ComparePartitions(a.TopicPartition, b.TopicPartition))
	})
	return all
}

// A reassignPlan is the assignment that a JSON file asks for.
type reassignPlan struct {
	partitions []plannedPartition
	dirs       map[partitionReplica]string // replicas whose directory matters
}

type plannedPartition struct {
	at       client.TopicPartition
	replicas []int32
}

// anyDirectory stands in a plan for a directory of the broker's choice.
const anyDirectory = "any"

func unsupportedJSONVersion(version int32) error {
	return javacompat.Throw(adminOperation, fmt.Sprintf("Not supported version field value %d", version))
}

func parseReassignment(text string) (*reassignPlan, error) {
	js, err := javacompat.ParseJSON(text, adminOperation, "")
	if err != nil {
		return nil, err
	}
	version, err := js.Version()
	if err != nil {
		return nil, err
	}
	if version != 1 {
		return nil, unsupportedJSONVersion(version)
	}
	plan := &reassignPlan{dirs: map[partitionReplica]string{}}
	list, err := js.Field("partitions")
	if err != nil {
		return plan, nil
	}
	entries, err := list.Array(javacompat.JSONArray)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		p, dirs, err := parsePlanned(e)
		if err != nil {
			return nil, err
		}
		plan.partitions = append(plan.partitions, p)
		for i, dir := range dirs {
			if dir != anyDirectory {
				plan.dirs[partitionReplica{p.at, p.replicas[i]}] = dir
			}
		}
	}
	return plan, nil
}

func parsePlanned(e javacompat.JSONValue) (p plannedPartition, dirs []string, err error) {
	var fields [3]javacompat.JSONValue
	for i, name := range []string{"topic", "partition", "replicas"} {
		if fields[i], err = e.Field(name); err != nil {
			return p, nil, err
		}
		switch i {
		case 0:
			p.at.Topic, err = fields[i].Str()
		case 1:
			p.at.Partition, err = fields[i].Int32()
		default:
			p.replicas, err = fields[i].Int32s()
		}
		if err != nil {
			return p, nil, err
		}
	}
	list, err := e.Field("log_dirs")
	if err != nil {
		return p, nil, nil
	}
	if dirs, err = list.Strs(); err != nil {
		return p, nil, err
	}
	if len(dirs) != len(p.replicas) {
		return p, nil, javacompat.Throw(adminCommandFailed, fmt.Sprintf("Size of replicas list [%s] is different from size of log dirs list [%s] for partition %s",
			command.JoinIDs(p.replicas, ", "), strings.Join(dirs, ", "), p.at)).At(list.Source())
	}
	return p, dirs, nil
}

// check refuses an invalid plan.
func (plan *reassignPlan) check() error {
	if len(plan.partitions) == 0 {
		return javacompat.Throw(adminCommandFailed, "Partition reassignment list cannot be empty")
	}
	if slices.ContainsFunc(plan.partitions, func(p plannedPartition) bool { return len(p.replicas) == 0 }) {
		return javacompat.Throw(adminCommandFailed, "Partition replica list cannot be empty")
	}
	var names []string
	for _, p := range plan.partitions {
		names = append(names, p.at.String())
	}
	if twice := repeated(names); len(twice) > 0 {
		return javacompat.Throw(adminCommandFailed, "Partition reassignment contains duplicate topic partitions: "+strings.Join(twice, ","))
	}
	var complaints []string
	for _, p := range plan.partitions {
		if twice := repeated(p.replicas); len(twice) > 0 {
			complaints = append(complaints, fmt.Sprintf("%s contains multiple entries for %s", p.at, command.JoinIDs(twice, ",")))
		}
	}
	if complaints != nil {
		return javacompat.Throw(adminCommandFailed, "Partition replica lists may not contain duplicate entries: "+strings.Join(complaints, ". "))
	}
	return nil
}

// repeated returns the duplicates in a list, each once.
func repeated[V comparable](list []V) []V {
	var twice []V
	for i, v := range list {
		if slices.Contains(list[:i], v) && !slices.Contains(twice, v) {
			twice = append(twice, v)
		}
	}
	return twice
}

func (plan *reassignPlan) byPartition() map[client.TopicPartition][]int32 {
	all := map[client.TopicPartition][]int32{}
	for _, p := range plan.partitions {
		all[p.at] = p.replicas
	}
	return all
}

// topics are those of the plan, in the order of Java's sets.
func (plan *reassignPlan) topics() []string {
	var all []string
	for _, p := range plan.partitions {
		if !slices.Contains(all, p.at.Topic) {
			all = append(all, p.at.Topic)
		}
	}
	javacompat.HashMapOrder(all, javacompat.HashCode, javacompat.HashMapCapacity)
	return all
}

// brokersOf are brokers, each once, in the order of Java's sets.
func brokersOf(lists ...[]int32) []int32 {
	var all []int32
	for _, list := range lists {
		for _, id := range list {
			if !slices.Contains(all, id) {
				all = append(all, id)
			}
		}
	}
	javacompat.HashMapOrder(all, func(id int32) uint32 { return uint32(id) }, javacompat.HashMapCapacity)
	return all
}

// planned are the brokers that the plan names.
func (plan *reassignPlan) planned() [][]int32 {
	var lists [][]int32
	for _, p := range plan.partitions {
		lists = append(lists, p.replicas)
	}
	return lists
}

// liveBrokers are the nodes of the cluster, with their racks.
func (r *reassignment) liveBrokers(ctx context.Context) ([]kmsg.DescribeClusterResponseBroker, error) {
	endpoints := client.BrokerEndpoints
	if r.UsesControllers() {
		endpoints = client.ControllerEndpoints
	}
	resp, err := r.DescribeCluster(ctx, endpoints, false)
	if err != nil {
		return nil, javacompat.ExecutionException(err)
	}
	return resp.Brokers, nil
}

// checkBrokers refuses a plan with brokers that do not exist.
func (r *reassignment) checkBrokers(ctx context.Context, plan *reassignPlan) error {
	live, err := r.liveBrokers(ctx)
	if err != nil {
		return err
	}
	for _, id := range brokersOf(plan.planned()...) {
		if !slices.ContainsFunc(live, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == id }) {
			return javacompat.Throw(adminCommandFailed, fmt.Sprintf("Unknown broker id %d", id))
		}
	}
	return nil
}

// describeReplicas fetches the replicas of topics. Topics that do not exist are returned separately.
func (r *reassignment) describeReplicas(
	ctx context.Context, topics []string,
) (replicas map[client.TopicPartition][]int32, unknown []string, live []int32, err error) {
	replicas = map[client.TopicPartition][]int32{}
	if len(topics) == 0 {
		return replicas, nil, nil, nil
	}
	resp, err := r.Metadata(ctx, "describeTopics", topics)
	if err != nil {
		return nil, nil, nil, javacompat.ExecutionException(err)
	}
	for _, b := range resp.Brokers {
		live = append(live, b.NodeID)
	}
	for _, t := range resp.Topics {
		if t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
			unknown = append(unknown, *t.Topic)
			continue
		}
		if e := javacompat.BrokerError(t.ErrorCode, nil); e != nil {
			return nil, nil, nil, javacompat.ExecutionException(e).At(javacompat.FindJSONString(r.file, *t.Topic))
		}
		for _, p := range t.Partitions {
			replicas[client.TopicPartition{Topic: *t.Topic, Partition: p.Partition}] = p.Replicas
		}
	}
	return replicas, unknown, live, nil
}

func unknownTopicOrPartition(message string) error {
	return javacompat.ExecutionException(javacompat.Throw(javacompat.KafkaErrors+"UnknownTopicOrPartitionException", message))
}

// placement returns the brokers and log directories of partitions. Nil selects all partitions of the topics.
func (r *reassignment) placement(
	ctx context.Context, topics []string, only map[client.TopicPartition][]int32,
) (map[client.TopicPartition][]int32, map[partitionReplica]string, error) {
	replicas, unknown, live, err := r.describeReplicas(ctx, topics)
	if err != nil {
		return nil, nil, err
	}
	if len(unknown) > 0 {
		return nil, nil, unknownTopicOrPartition("Topic " + unknown[0] + " not found.")
	}
	if only != nil {
		for at := range replicas {
			if _, ok := only[at]; !ok {
				delete(replicas, at)
			}
		}
		for _, at := range client.SortedPartitions(only) {
			if _, ok := replicas[at]; !ok {
				return nil, nil, unknownTopicOrPartition("Unable to find partition: " + at.String())
			}
		}
	}
	present := map[partitionReplica]string{}
	for at, ids := range replicas {
		for _, id := range ids {
			if slices.Contains(live, id) {
				present[partitionReplica{at, id}] = ""
			}
		}
	}
	found, err := r.dirsOf(ctx, present)
	if err != nil {
		return nil, nil, err
	}
	dirs := map[partitionReplica]string{}
	for at, d := range found {
		dirs[at] = d.current
	}
	return replicas, dirs, nil
}

// A replicaDirs is the directory of a replica, and the one that it moves to, if it does.
type replicaDirs struct {
	known           bool // the broker has the replica
	current, future string
}

// dirsOf asks brokers for the directories of replicas. Replicas that a broker does not list are left out.
func (r *reassignment) dirsOf(ctx context.Context, replicas map[partitionReplica]string) (map[partitionReplica]replicaDirs, error) {
	if len(replicas) > 0 {
		if err := r.RequireBrokers(); err != nil {
			return nil, javacompat.ExecutionException(err)
		}
	}
	requests := map[int32]*kmsg.DescribeLogDirsRequest{}
	var brokers []int32
	for _, at := range sortedReplicas(replicas) {
		req := requests[at.broker]
		if req == nil {
			req = kmsg.NewPtrDescribeLogDirsRequest()
			requests[at.broker] = req
			brokers = append(brokers, at.broker)
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != at.Topic {
			t := kmsg.NewDescribeLogDirsRequestTopic()
			t.Topic = at.Topic
			req.Topics = append(req.Topics, t)
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, at.Partition)
	}
	found := map[partitionReplica]replicaDirs{}
	for _, id := range brokers {
		resp, err := client.CallBroker[*kmsg.DescribeLogDirsResponse](ctx, r.Admin, "describeReplicaLogDirs", id, requests[id])
		if err != nil {
			return nil, javacompat.ExecutionException(err)
		}
		if e := javacompat.BrokerError(resp.ErrorCode, nil); e != nil {
			return nil, javacompat.ExecutionException(e)
		}
		for _, d := range resp.Dirs {
			for _, t := range d.Topics {
				for _, p := range t.Partitions {
					at := partitionReplica{client.TopicPartition{Topic: t.Topic, Partition: p.Partition}, id}
					dirs := found[at]
					dirs.known = true
					if p.IsFuture {
						dirs.future = d.Dir
					} else {
						dirs.current = d.Dir
					}
					found[at] = dirs
				}
			}
		}
	}
	return found, nil
}

// dirMoves is dirsOf for replicas that a plan gives directories to.
func (r *reassignment) dirMoves(ctx context.Context, dirs map[partitionReplica]string) (map[partitionReplica]replicaDirs, error) {
	if len(dirs) == 0 {
		return nil, nil
	}
	return r.dirsOf(ctx, dirs)
}

// text describes the progress of a replica's move to a directory.
func (d replicaDirs) text(at partitionReplica, target string) string {
	switch {
	case !d.known:
		return fmt.Sprintf("Partition %s cannot be found in any live log directory on broker %d.", at.TopicPartition, at.broker)
	case d.current == "":
		return fmt.Sprintf("Partition %s is not found in any live log dir on broker %d. There is likely an offline log directory on the broker.", at.TopicPartition, at.broker)
	case d.future == target:
		return fmt.Sprintf("Reassignment of replica %s is still in progress.", at)
	case d.future != "":
		return fmt.Sprintf("Partition %s on broker %d is being moved to log dir %s instead of %s.", at.TopicPartition, at.broker, d.future, target)
	case d.current != target:
		return fmt.Sprintf("Partition %s on broker %d is not being moved from log dir %s to %s.", at.TopicPartition, at.broker, d.current, target)
	}
	return fmt.Sprintf("Reassignment of replica %s completed successfully.", at)
}

// alterDirs asks for moves once, and returns those that have begun.
func (r *reassignment) alterDirs(ctx context.Context, moves map[partitionReplica]string) ([]partitionReplica, error) {
	requests := map[int32]*kmsg.AlterReplicaLogDirsRequest{}
	var brokers []int32
	for _, at := range sortedReplicas(moves) {
		req := requests[at.broker]
		if req == nil {
			req = kmsg.NewPtrAlterReplicaLogDirsRequest()
			requests[at.broker] = req
			brokers = append(brokers, at.broker)
		}
		i := slices.IndexFunc(req.Dirs, func(d kmsg.AlterReplicaLogDirsRequestDir) bool { return d.Dir == moves[at] })
		if i < 0 {
			i = len(req.Dirs)
			d := kmsg.NewAlterReplicaLogDirsRequestDir()
			d.Dir = moves[at]
			req.Dirs = append(req.Dirs, d)
		}
		d := &req.Dirs[i]
		j := slices.IndexFunc(d.Topics, func(t kmsg.AlterReplicaLogDirsRequestDirTopic) bool { return t.Topic == at.Topic })
		if j < 0 {
			j = len(d.Topics)
			t := kmsg.NewAlterReplicaLogDirsRequestDirTopic()
			t.Topic = at.Topic
			d.Topics = append(d.Topics, t)
		}
		d.Topics[j].Partitions = append(d.Topics[j].Partitions, at.Partition)
	}
	var begun []partitionReplica
	if len(moves) > 0 {
		if served, err := r.Admin.Supports(ctx, "alterReplicaLogDirs", int16(kmsg.AlterReplicaLogDirs)); err != nil {
			return nil, err
		} else if !served {
			return r.alreadyInPlace(ctx, brokers, moves)
		}
	}
	for _, id := range brokers {
		resp, err := client.CallBroker[*kmsg.AlterReplicaLogDirsResponse](ctx, r.Admin, "alterReplicaLogDirs", id, requests[id])
		if err != nil {
			return nil, javacompat.Throw(adminCommandFailed, "Failed to alter dir for "+r.firstOn(id, moves).String()).CausedBy(err)
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				at := partitionReplica{client.TopicPartition{Topic: t.Topic, Partition: p.Partition}, id}
				switch e := javacompat.BrokerError(p.ErrorCode, nil); {
				case p.ErrorCode == kerr.ReplicaNotAvailable.Code: // the broker has not created the replica yet
				case e != nil:
					return nil, javacompat.Throw(adminCommandFailed, "Failed to alter dir for "+at.String()).CausedBy(e)
				default:
					begun = append(begun, at)
				}
			}
		}
	}
	return begun, nil
}

func (r *reassignment) firstOn(broker int32, moves map[partitionReplica]string) partitionReplica {
	all := sortedReplicas(moves)
	return all[max(0, slices.IndexFunc(all, func(at partitionReplica) bool { return at.broker == broker }))]
}

// reassignmentJSON writes where partitions are in the form that --reassignment-json-file reads.
func reassignmentJSON(replicas map[client.TopicPartition][]int32, dirs map[partitionReplica]string) string {
	type partition struct {
		Topic     string   `json:"topic"`
		Partition int32    `json:"partition"`
		Replicas  []int32  `json:"replicas"`
		LogDirs   []string `json:"log_dirs"`
	}
	file := struct {
		Version    int         `json:"version"`
		Partitions []partition `json:"partitions"`
	}{1, []partition{}}
	for _, at := range client.SortedPartitions(replicas) {
		p := partition{at.Topic, at.Partition, append([]int32{}, replicas[at]...), []string{}}
		for _, id := range p.Replicas {
			p.LogDirs = append(p.LogDirs, cmp.Or(dirs[partitionReplica{at, id}], anyDirectory))
		}
		file.Partitions = append(file.Partitions, p)
	}
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(file); err != nil {
		return err.Error() // these types always encode
	}
	return strings.TrimSuffix(out.String(), "\n")
}

// alreadyInPlace replaces AlterReplicaLogDirs for brokers that do not serve it. A plan that names the current directory of each
// replica, as a rollback plan does, needs no move. Plans saved from older Quire nodes name relative directories.
func (r *reassignment) alreadyInPlace(
	ctx context.Context, brokers []int32, moves map[partitionReplica]string,
) (done []partitionReplica, err error) {
	for _, id := range brokers {
		req := kmsg.NewPtrDescribeLogDirsRequest()
		resp, err := client.CallBroker[*kmsg.DescribeLogDirsResponse](ctx, r.Admin, "describeLogDirs", id, req)
		if err != nil {
			return nil, err
		}
		for _, d := range resp.Dirs {
			for _, t := range d.Topics {
				for _, p := range t.Partitions {
					at := partitionReplica{client.TopicPartition{Topic: t.Topic, Partition: p.Partition}, id}
					want, planned := moves[at]
					if !planned {
						continue
					}
					if want = path.Clean(want); d.Dir != want && !strings.HasSuffix(d.Dir, "/"+want) {
						return nil, javacompat.Throw(adminCommandFailed, fmt.Sprintf("Failed to alter dir for %s: it is in %s, and the broker cannot move replicas between log directories", at, d.Dir))
					}
					done = append(done, at)
				}
			}
		}
	}
	return done, nil
}
