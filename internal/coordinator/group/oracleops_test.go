package group

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/classic"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/coordinator/group/offsets"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

const (
	oracleGroup       = "g"
	oracleSessionMs   = 30_000 // of classic members
	oracleRebalanceMs = 10_000
	oracleStepTime    = 100 * time.Millisecond
)

var oracleTopics = []string{"a", "b", "c"}

// An oracleOp draws its arguments from its own seed, so that a sequence still runs when others are taken out.
type oracleOp struct {
	kind string
	seed uint64
}

var oracleKinds = []string{
	"restart", "subscribe", "leave", "stale", "commit", "commit", "fetch", "admin", "topic", "pass", "pass", "reload", "expire",
}

func oracleSequence(seed uint64) []oracleOp {
	r := rand.New(rand.NewPCG(seed, 0))
	kinds := slices.Repeat([]string{"poll"}, 10+r.IntN(30)) // each seed has its own mix, so that rare combinations come up
	for _, kind := range oracleKinds {
		kinds = append(kinds, slices.Repeat([]string{kind}, r.IntN(3))...)
	}
	ops := []oracleOp{{"new", r.Uint64()}}
	for range 30 + r.IntN(120) {
		ops = append(ops, oracleOp{pick(r, kinds...), r.Uint64()})
	}
	return ops
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// An oracleStep is one operation: what Kafka is to do, and what Quire answered.
type oracleStep struct {
	at         time.Duration
	notes      []string
	commands   []string
	responses  map[int]string // by the number of the request, which may be of an earlier step
	firstProbe int            // requests from this number on only read the state
}

// An oracleRun runs a sequence on a Shard. Its clients act on Quire's responses, and Kafka gets the same requests later.
type oracleRun struct {
	*world
	r        *rand.Rand
	start    time.Time
	step     *oracleStep
	steps    []*oracleStep
	requests []kmsg.Request
	clients  []*oracleClient

	protocols   []bool // what a new client draws from: true is the classic protocol
	replayer    *metadata.Replayer
	topicLabels map[kmeta.UUID]string // the name, and the step that created the topic
	names       map[string]string     // short names of both sides' member ids
	kafkaIDs    map[string]string     // the member ids that Kafka spells otherwise

	exceptions       map[string]int       // how often each documented difference applied
	loadedSessions   map[string]time.Time // by member id
	synced           map[string]int32     // the generation of the last SyncGroup, by instance id
	leftRevoking     map[string]bool      // by member id
	wasConsumerGroup bool
}

func runOracleOps(t *testing.T, ops []oracleOp) *oracleRun {
	o := &oracleRun{
		world: newWorld(t), replayer: metadata.NewReplayer(metadata.Empty()),
		topicLabels: map[kmeta.UUID]string{}, names: map[string]string{}, kafkaIDs: map[string]string{},
		exceptions: map[string]int{}, synced: map[string]int32{}, leftRevoking: map[string]bool{},
	}
	o.start = o.now
	for _, op := range ops {
		o.r = rand.New(rand.NewPCG(op.seed, 0))
		o.step = &oracleStep{at: o.now.Sub(o.start), responses: map[int]string{}}
		o.steps = append(o.steps, o.step)
		before, g := o.consumerGroup(), o.s.groups[oracleGroup]
		hadOnlyOffsets := g != nil && g.members() == nil
		o.wasConsumerGroup = o.wasConsumerGroup || len(before.Members) > 0
		o.apply(op.kind)
		o.dropGroupWithoutOffsets(hadOnlyOffsets)
		if g := o.consumerGroup(); len(g.Members) > 0 {
			before = g // a timer may yet downgrade it
		}
		o.advance(oracleStepTime)
		o.forgetNewcomers()
		if o.classicSessionEndsAfterLoad() || o.downgradeBeforeTarget(before) {
			o.steps = o.steps[:len(o.steps)-1]
			break
		}
		o.probe()
		o.events = nil
	}
	return o
}

func (o *oracleRun) must(err error) {
	if err != nil {
		o.t.Fatal(err)
	}
}

func (o *oracleRun) note(format string, args ...any) {
	o.step.notes = append(o.step.notes, fmt.Sprintf(format, args...))
}

func (o *oracleRun) tellKafka(format string, args ...any) {
	o.step.commands = append(o.step.commands, fmt.Sprintf(format, args...))
}

func (o *oracleRun) apply(kind string) {
	if kind == "new" {
		o.begin()
		return
	}
	c := pick(o.r, o.clients...)
	switch kind {
	case "poll":
		c.poll()
	case "restart":
		o.clients[c.slot] = o.newClient(c.slot)
		o.clients[c.slot].poll()
	case "subscribe":
		c.topics, c.pattern, c.next = o.someTopics(), o.r.IntN(4) == 0, kmsg.JoinGroup
		c.poll()
	case "leave":
		c.leave()
	case "stale":
		c.pollStale()
	case "commit":
		c.commit()
	case "fetch":
		if c.id != "" {
			o.note("%v fetches", c)
			o.fetch(new(c.id), c.epoch-pick[int32](o.r, 0, 0, 1))
		}
	case "admin":
		o.administer(c)
	case "topic":
		o.changeTopic(pick(o.r, oracleTopics...))
	case "pass":
		d := pick[time.Duration](o.r, 1, 1, 3, 3, 8, 20, 50) * time.Second
		if at, _ := o.s.NextTimer(); o.r.IntN(2) == 0 && at.After(o.now) && at.Sub(o.now) < time.Minute {
			d = max(0, at.Sub(o.now).Truncate(oracleStepTime)-oracleStepTime) // the timer fires in the next step, and not before
		}
		o.note("pass %v", d)
		o.advance(d)
	case "reload":
		o.reload()
	case "expire":
		if !o.expiryWithOnlyPendingMembers() {
			o.expire()
		}
	}
}

// begin draws the settings, topics and clients.
func (o *oracleRun) begin() {
	c := &o.config
	c.Consumer.Assignors = []string{"range"} // it leaves no choice
	c.Consumer.MigrationPolicy = pick(o.r, "bidirectional", "bidirectional", "bidirectional", "upgrade", "downgrade", "disabled")
	c.Consumer.AssignmentInterval.Default = pick(o.r, 0, time.Second)
	c.Offsets.Retention, c.Offsets.CheckInterval = time.Minute, 24*time.Hour // only expire checks
	settings := fmt.Sprintf("group.consumer.migration.policy=%s group.consumer.assignment.interval.ms=%d",
		c.Consumer.MigrationPolicy, c.Consumer.AssignmentInterval.Default.Milliseconds())
	o.note("%s", settings)
	o.tellKafka("new %d %s group.consumer.assignors=range group.consumer.assignor.offload.enable=false "+
		"offsets.retention.minutes=1 offsets.retention.check.interval.ms=86400000", o.now.UnixMilli(), settings)
	o.image = metadata.Empty()
	o.restart()
	o.changeTopic("a")
	o.changeTopic("b")
	o.protocols = pick(o.r, []bool{true}, []bool{false}, []bool{true, false}, []bool{true, true, false})
	for slot := range 2 + o.r.IntN(4) {
		o.clients = append(o.clients, o.newClient(slot))
	}
}

func (o *oracleRun) someTopics() []string {
	return pick(o.r, []string{"a"}, []string{"a"}, []string{"a", "b"}, []string{"b"}, []string{"a", "c"})
}

func (o *oracleRun) advance(d time.Duration) {
	o.orderMembers()
	o.tellKafka("pass %d", d.Milliseconds())
	o.pass(d)
	o.orderMembers()
}

// reload loads both shards from their own records. Requests that wait are lost with their connections.
func (o *oracleRun) reload() {
	if o.loadAfterStaticLeaveWhileRevoking() || o.loadWhileClassicMemberRevokes() || o.loadBeforeRebalanceOfDowngrade() {
		return
	}
	o.note("reload")
	o.tellKafka("reload")
	o.restart()
	clear(o.step.responses)
	o.classicSessionsAfterLoad()
}

// expire runs the periodic check of retention, whose phase is not the same on the two sides.
func (o *oracleRun) expire() {
	o.note("expire")
	o.tellKafka("expire")
	if g := o.s.groups[oracleGroup]; g != nil {
		o.do(g.clean(o.now))
	}
}

// changeTopic creates, grows or deletes a topic.
func (o *oracleRun) changeTopic(name string) {
	var recs []kmeta.Record
	label := fmt.Sprint(name, len(o.steps))
	id, have := topicID(label), 0
	if t := o.image.Topic(name); t != nil {
		id, have = t.ID, len(t.Partitions)
	} else {
		o.topicLabels[id] = label
		recs = append(recs, &kmeta.TopicRecord{Name: name, TopicID: id})
	}
	want := have + 1 + o.r.IntN(3)
	if have > 0 && o.r.IntN(2) == 0 && !o.expiryWithOnlyPendingMembers() {
		o.expire() // Quire also checks retention when it deletes a topic's offsets
		want, recs = 0, []kmeta.Record{&kmeta.RemoveTopicRecord{TopicID: id}}
	}
	for p := have; p < want; p++ {
		recs = append(recs, &kmeta.PartitionRecord{TopicID: id, PartitionID: int32(p), Replicas: []int32{1}, ISR: []int32{1}, Leader: 1})
	}
	o.note("topic %s has %d partitions", name, want)
	o.tellKafka("topic %s %s %d", name, id, want)
	image, delta, err := o.replayer.Replay(recs, metadata.Offset(len(o.requests)+len(o.topicLabels)), 1)
	o.must(err)
	o.image = image
	o.s.OnImage(o.now, delta)
	o.pass(0)
}

// administer does what an operator's tools do.
func (o *oracleRun) administer(c *oracleClient) {
	topic := pick(o.r, oracleTopics...)
	switch action := o.r.IntN(4); {
	case action == 0:
		o.note("delete the group")
		reply := send[*kmsg.DeleteGroupsResponse](o, &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{oracleGroup}}, nil)
		o.do(o.s.DeleteGroup(o.now, oracleGroup, func(code int16) {
			reply(&kmsg.DeleteGroupsResponse{Groups: []kmsg.DeleteGroupsResponseGroup{{ErrorCode: code}}})
		}))
	case action == 1 && c.instance != nil:
		o.note("remove instance %s", *c.instance)
		o.leaveGroup("", c.instance)
	case action == 2 && o.image.Topic(topic) != nil:
		o.note("delete the offset of %s-0", topic)
		req := &kmsg.OffsetDeleteRequest{Group: oracleGroup, Topics: []kmsg.OffsetDeleteRequestTopic{
			{Topic: topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}},
		}}
		o.do(o.s.OffsetDelete(o.now, req, send[*kmsg.OffsetDeleteResponse](o, req, nil)))
	default:
		(&oracleClient{o: o, epoch: -1}).commit()
	}
}

// send gives a request to Kafka, and returns the reply function for Quire's response. then may be nil.
// ids point to the member ids in the request.
func send[R kmsg.Response](o *oracleRun, req kmsg.Request, then func(R), ids ...*string) func(R) {
	n, sentIn := len(o.requests), o.step
	o.requests = append(o.requests, req)
	var ours []string
	for _, id := range ids {
		ours = append(ours, *id)
		*id = o.kafkaID(*id)
	}
	o.tellKafka("request %d %d %d %x", n, req.Key(), req.GetVersion(), req.AppendTo(nil))
	for i, id := range ids {
		*id = ours[i]
	}
	return func(resp R) {
		if !o.syncOfRemovedMember(resp, o.step != sentIn) {
			o.step.responses[n] = o.text(resp)
		}
		if then != nil {
			then(resp)
		}
	}
}

func (o *oracleRun) kafkaID(id string) string { return cmp.Or(o.kafkaIDs[id], id) }

// drawID fixes the member id that both sides give to the next JoinGroup without one.
func (o *oracleRun) drawID(c *oracleClient) {
	n := len(o.steps)
	u := kmeta.UUID{6: 0x40, 8: 0x80, 14: byte(n / 32), 15: byte(n % 32)} // Java's version bits, and no "-" in base64
	o.s.env.NewID = func() kmeta.UUID { return u }
	o.tellKafka("id %x", u[:])
	id := classic.MemberID(cmp.Or(core.Text(c.instance), "c"), u)
	o.names[id], o.names[u.String()] = fmt.Sprint("m", n), fmt.Sprint("m", n)
	if c.instance != nil && len(o.consumerGroup().Members) > 0 {
		o.kafkaIDs[id] = u.String()
	}
}

func (o *oracleRun) classicGroup() *kmeta.GroupMetadataValue {
	g := o.s.groups[oracleGroup]
	if g == nil || g.classic == nil {
		return &kmeta.GroupMetadataValue{}
	}
	v, _ := g.classic.Snapshot()
	return v
}

func (o *oracleRun) consumerGroup() kmsg.ConsumerGroupDescribeResponseGroup {
	return o.s.ConsumerGroupDescribe(o.now, oracleGroup)
}

func (o *oracleRun) leaveGroup(id string, instance *string) {
	if o.lastLeaveInFirstRebalance() {
		return
	}
	req := &kmsg.LeaveGroupRequest{Version: 5, Group: oracleGroup}
	req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: id, InstanceID: instance}}
	o.do(o.s.LeaveGroup(o.now, req, send[*kmsg.LeaveGroupResponse](o, req, nil, &req.Members[0].MemberID)))
}

func (o *oracleRun) fetch(id *string, epoch int32) {
	req := &kmsg.OffsetFetchRequest{Version: 9}
	req.Groups = []kmsg.OffsetFetchRequestGroup{{Group: oracleGroup, MemberID: id, MemberEpoch: epoch}}
	var ids []*string
	if id != nil {
		ids = append(ids, id)
	}
	reply := send[*kmsg.OffsetFetchResponse](o, req, nil, ids...)
	reply(&kmsg.OffsetFetchResponse{Groups: []kmsg.OffsetFetchResponseGroup{o.s.OffsetFetch(o.now, &req.Groups[0], 9, false)}})
}

func (o *oracleRun) offsetCommit(req kmsg.OffsetCommitRequest) {
	c := &offsets.Commit{Request: req}
	o.do(o.s.OffsetCommit(o.now, c, send[*kmsg.OffsetCommitResponse](o, &req, nil, &req.MemberID)))
}

// probe reads the group and its offsets.
func (o *oracleRun) probe() {
	o.step.firstProbe = len(o.requests)
	groups := []string{oracleGroup}
	send[*kmsg.DescribeGroupsResponse](o, &kmsg.DescribeGroupsRequest{Version: 6, Groups: groups}, nil)(
		&kmsg.DescribeGroupsResponse{Groups: []kmsg.DescribeGroupsResponseGroup{o.s.DescribeGroup(o.now, oracleGroup, 6)}})
	send[*kmsg.ConsumerGroupDescribeResponse](o, &kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: groups}, nil)(
		&kmsg.ConsumerGroupDescribeResponse{Groups: []kmsg.ConsumerGroupDescribeResponseGroup{o.consumerGroup()}})
	o.fetch(nil, -1)
}

// orderMembers tells Kafka the order in which Quire chooses a classic group's leader, and after a downgrade also the leader.
func (o *oracleRun) orderMembers() {
	v := o.classicGroup()
	var ids []string
	for _, m := range v.Members {
		ids = append(ids, o.kafkaID(m.MemberID))
	}
	if len(ids) == 0 {
		return
	}
	leader := "-"
	if o.wasConsumerGroup {
		leader = o.kafkaID(*cmp.Or(v.Leader, &v.Members[0].MemberID))
	}
	o.tellKafka("order %s %s", leader, strings.Join(ids, " "))
}
