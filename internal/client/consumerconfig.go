package client

import (
	"context"
	"encoding/binary"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerConfig is what the tools act on of a Java consumer's properties.
type ConsumerConfig struct {
	Options        []kgo.Opt
	Reset          kgo.Offset // where to begin without a committed offset
	ResetNone      bool       // auto.offset.reset=none: nowhere
	AutoCreate     bool
	AutoCommit     bool
	CommitInterval time.Duration
	Protocol       string // classic or consumer
	session        time.Duration
	heartbeat      time.Duration
	maxPoll        time.Duration
	instance       string
}

// ResponseBytesMax is the largest answer that is read: franz-go's limit.
const ResponseBytesMax = 1 << 30

// ConsumerConfig checks the properties as Java's consumer does.
func (c Properties) ConsumerConfig(observer Observer, clientID string) (*ConsumerConfig, error) {
	c, err := c.Resolved()
	if err != nil {
		return nil, err
	}
	isolation, err := c.oneOf("isolation.level", "read_uncommitted", "read_committed", "read_uncommitted")
	if err != nil {
		return nil, err
	}
	config := &ConsumerConfig{instance: c["group.instance.id"]}
	switch reset := c["auto.offset.reset"]; reset {
	case "earliest":
		config.Reset = kgo.NewOffset().AtStart()
	case "", "latest":
		config.Reset = kgo.NewOffset().AtEnd()
	case "none":
		config.Reset, config.ResetNone = kgo.NoResetOffset(), true
	default:
		return nil, ConfigError("auto.offset.reset", reset, "Invalid value `"+reset+"` for configuration auto.offset.reset. The value must be either 'earliest', 'latest', 'none' or of the format 'by_duration:<PnDTnHnMn.nS.>'.")
	}
	var fetchMin, fetchMax, partitionMax int64
	for _, n := range []struct {
		key        string
		def, least int64
		to         *int64
	}{
		{"fetch.min.bytes", 1, 0, &fetchMin}, {"fetch.max.bytes", 50 << 20, 0, &fetchMax}, {"max.partition.fetch.bytes", 1 << 20, 0, &partitionMax},
	} {
		if *n.to, err = c.AtLeast(n.key, 32, n.def, n.least); err != nil {
			return nil, err
		}
	}
	var fetchWait, metadataMaxAge time.Duration
	for _, d := range []struct {
		key string
		def int64
		to  *time.Duration
	}{
		{"fetch.max.wait.ms", 500, &fetchWait}, {"metadata.max.age.ms", 300000, &metadataMaxAge}, {"auto.commit.interval.ms", 5000, &config.CommitInterval},
		{"session.timeout.ms", 45000, &config.session}, {"heartbeat.interval.ms", 3000, &config.heartbeat}, {"max.poll.interval.ms", 300000, &config.maxPoll},
	} {
		if *d.to, err = c.millis(d.key, 64, d.def); err != nil {
			return nil, err
		}
	}
	for _, b := range []struct {
		key string
		to  *bool
	}{{"allow.auto.create.topics", &config.AutoCreate}, {"enable.auto.commit", &config.AutoCommit}} {
		if *b.to, err = c.Bool(b.key, true); err != nil {
			return nil, err
		}
	}
	if config.Protocol, err = c.oneOf("group.protocol", "classic", "classic", "consumer", "CLASSIC", "CONSUMER"); err != nil {
		return nil, err
	}
	config.Protocol = strings.ToLower(config.Protocol)
	conn, _, err := c.ConnectionOptions(observer, clientID)
	if err != nil {
		return nil, &Error{Kind: ErrSetup, Message: "Failed to construct kafka consumer", Cause: err}
	}
	fetchMax = min(max(fetchMax, 1), ResponseBytesMax)
	config.Options = append(conn,
		kgo.FetchMaxWait(min(fetchWait, time.Minute)),
		kgo.FetchMinBytes(int32(fetchMin)),
		kgo.FetchMaxBytes(int32(fetchMax)),
		kgo.FetchMaxPartitionBytes(int32(min(max(partitionMax, 1), fetchMax))),
		kgo.BrokerMaxReadBytes(ResponseBytesMax), // a batch larger than all of these comes whole
		kgo.MetadataMaxAge(max(metadataMaxAge, time.Second)),
		kgo.MetadataMinAge(100*time.Millisecond),
	)
	if isolation == "read_committed" {
		config.Options = append(config.Options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if config.AutoCreate {
		config.Options = append(config.Options, kgo.AllowAutoTopicCreation())
	}
	return config, nil
}

// withoutMetadata has a commit carry no text, as Java's do: franz-go writes the member's id.
func withoutMetadata(ctx context.Context) context.Context {
	return kgo.PreCommitFnContext(ctx, func(req *kmsg.OffsetCommitRequest) error {
		for i := range req.Topics {
			for j := range req.Topics[i].Partitions {
				req.Topics[i].Partitions[j].Metadata = new(string)
			}
		}
		return nil
	})
}

// CommitOffsets commits as Java's consumer does, and returns the first refusal, of the whole or of a partition.
// It goes on for CloseTimeout if ctx has ended, because a consumer commits when it is told to stop.
func CommitOffsets(ctx context.Context, cl *kgo.Client, offsets map[string]map[int32]kgo.EpochOffset) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), CloseTimeout)
	defer cancel()
	var refused error
	ctx = withoutMetadata(ctx)
	cl.CommitOffsetsSync(ctx, offsets, func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
		refused = err
		if resp == nil {
			return
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if refused == nil {
					refused = BrokerError(p.ErrorCode, nil)
				}
			}
		}
	})
	return refused
}

// A javaAssignor is one of franz-go's balancers, whose plans a leader writes in the version that Java's do.
type javaAssignor struct {
	kgo.GroupBalancer
}

// assignmentVersion is that of ConsumerProtocolAssignment. No version differs from another in anything but this number.
const assignmentVersion = 3

// JavaAssignors are balancers as Java's assignors.
func JavaAssignors(balancers ...kgo.GroupBalancer) kgo.GroupOpt {
	for i, b := range balancers {
		balancers[i] = javaAssignor{b}
	}
	return kgo.Balancers(balancers...)
}

// MemberBalancer is called by franz-go when this member leads.
func (a javaAssignor) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	b, err := kgo.NewConsumerBalancer(a, members)
	if err != nil {
		return nil, nil, err
	}
	return b, b.MemberTopics(), nil
}

// Balance makes the plan.
func (a javaAssignor) Balance(b *kgo.ConsumerBalancer, topics map[string]int32) kgo.IntoSyncAssignment {
	return &javaPlan{a.GroupBalancer.(kgo.ConsumerBalancerBalance).Balance(b, topics)}
}

// A javaPlan is who gets what.
type javaPlan struct {
	plan kgo.IntoSyncAssignment
}

// IntoSyncAssignment writes the plan down.
func (p *javaPlan) IntoSyncAssignment() []kmsg.SyncGroupRequestGroupAssignment {
	all := p.plan.IntoSyncAssignment()
	for _, member := range all {
		binary.BigEndian.PutUint16(member.MemberAssignment, assignmentVersion)
	}
	return all
}

// GroupOptions returns the options of a member of a group. Of Java's assignors the two that it offers by default are offered.
func (config *ConsumerConfig) GroupOptions(id string) []kgo.Opt {
	opts := []kgo.Opt{
		kgo.ConsumerGroup(id),
		JavaAssignors(kgo.RangeBalancer(), kgo.CooperativeStickyBalancer()),
		kgo.SessionTimeout(config.session),
		kgo.HeartbeatInterval(max(config.heartbeat, time.Millisecond)),
		kgo.RebalanceTimeout(config.maxPoll),
		kgo.AutoCommitInterval(max(config.CommitInterval, 100*time.Millisecond)),
	}
	if config.Protocol == "consumer" {
		opts = append(opts, kgo.Balancers(kgo.CooperativeStickyBalancer()), kgo.ServerSideBalancer()) // which asks for the assignor "uniform", the one that a broker takes when Java's consumer names none
	}
	if config.instance != "" {
		opts = append(opts, kgo.InstanceID(config.instance))
	}
	// What was handed out is not what was printed: only printed records are marked, and marks are committed.
	if config.AutoCommit {
		return append(opts, kgo.AutoCommitMarks())
	}
	return append(opts, kgo.DisableAutoCommit())
}
