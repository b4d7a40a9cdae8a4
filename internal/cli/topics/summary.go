package topics

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
)

const describeAbout = `Shows each partition's leader, replicas, offsets and size on the leader's disk, and the configs that the topic sets.
If clients use the topic, it shows its rates, and the busiest of those that write and read it.
Sizes and clients need Describe on the cluster, and configs need DescribeConfigs on the topic; otherwise they are left out.`

// A summary is what `quire topic describe` shows. What is not known is nil.
type summary struct {
	Name       string             `json:"name"`
	ID         string             `json:"id"`
	Internal   bool               `json:"internal"`
	Partitions []partitionSummary `json:"partitions"`
	Configs    []setting          `json:"configs"`
	// SilentBrokers are in an ISR, but do not answer.
	SilentBrokers []int32 `json:"silentBrokers,omitempty"`
	NoController  bool    `json:"noController,omitempty"`
	// Mirror is set if a mirror keeps the topic read-only.
	Mirror  private.MirrorState `json:"mirror,omitempty"`
	Traffic *traffic            `json:"traffic,omitempty"`
}

type partitionSummary struct {
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"` // -1: none
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"isr"`
	Start     *int64  `json:"startOffset"`
	End       *int64  `json:"endOffset"`
	Bytes     *int64  `json:"bytes"`
}

// Describe is `quire topic describe`.
func Describe(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "describe TOPIC",
		Short:             "show a topic's partitions, offsets, sizes and configs",
		Long:              describeAbout,
		Example:           "  quire topic describe orders",
		Args:              command.Args(1, 1, "a topic"),
		ValidArgsFunction: command.ByPosition(connect.CompleteTopics),
	}
	conn := connect.FlagsWithTimeout(c)
	asJSON := command.JSONFlag(c)
	c.RunE = func(_ *cobra.Command, words []string) error {
		return conn.Report(func(ctx context.Context, a *client.Admin) error {
			s, err := summarize(ctx, a, words[0])
			if err != nil {
				return err
			}
			if !*asJSON {
				s.write(env.Stdout)
			} else if err := command.WriteJSON(env.Stdout, s); err != nil {
				return err
			}
			if s.leaderIsSilent() {
				return s.outage()
			}
			if err := s.outage(); err != nil {
				fmt.Fprintf(env.Stderr, "Note: %v.\n", err)
			}
			return nil
		})
	}
	return c
}

func summarize(ctx context.Context, a *client.Admin, name string) (*summary, error) {
	t, err := connect.Topic(ctx, a, name)
	if err != nil {
		return nil, err
	}
	a.UseQuickestBroker()
	outage := a.FindOutage(ctx, membersOfISRs(t))
	answering := *t
	answering.Partitions = slices.DeleteFunc(slices.Clone(t.Partitions), func(p kmsg.MetadataResponseTopicPartition) bool {
		return slices.Contains(outage.Silent, p.Leader)
	})
	starts, ends, err := a.Offsets(ctx, &answering)
	someLogsOffline := ends != nil && client.Is(err, kerr.KafkaStorageError)
	if err != nil && !someLogsOffline {
		return nil, err
	}
	sizes, err := leaderSizes(ctx, a, &answering)
	if err != nil {
		return nil, err
	}
	s := &summary{Name: name, ID: kmeta.UUID(t.TopicID).String(), Internal: t.IsInternal}
	s.SilentBrokers, s.NoController = outage.Silent, outage.NoController
	if settings, err := settingsOf(ctx, a, name); err == nil {
		s.Configs = slices.DeleteFunc(settings, func(s setting) bool { return s.Source != ownSource })
	} else if !client.IsDenied(err) {
		return nil, err
	}
	for _, p := range t.Partitions {
		known := func(values map[client.TopicPartition]int64) *int64 {
			if n, ok := values[client.TopicPartition{Topic: name, Partition: p.Partition}]; ok {
				return &n
			}
			return nil
		}
		s.Partitions = append(s.Partitions, partitionSummary{
			Partition: p.Partition, Leader: p.Leader, Replicas: p.Replicas, ISR: append([]int32{}, p.ISR...),
			Start: known(starts), End: known(ends), Bytes: known(sizes),
		})
	}
	state, isQuire, err := mirrorState(ctx, a, name)
	if state.ReadOnly() {
		s.Mirror = state
	}
	if isQuire && s.outage() == nil {
		s.Traffic = trafficOf(ctx, a, name)
	}
	return s, err
}

// mirrorState also tells Quire from Kafka, which does not answer the tag.
func mirrorState(ctx context.Context, a *client.Admin, name string) (state private.MirrorState, answered bool, _ error) {
	req := client.NewMetadataRequest([]string{name})
	req.UnknownTags.Set(private.MirrorStateTag, []byte{1})
	resp, err := client.Call[*kmsg.MetadataResponse](ctx, a.Requests, "describeTopics", req)
	if err != nil || len(resp.Topics) == 0 {
		return "", false, err
	}
	resp.Topics[0].UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == private.MirrorStateTag {
			state, answered = private.MirrorState(value), true
		}
	})
	return state, answered, nil
}

func membersOfISRs(t *kmsg.MetadataResponseTopic) (ids []int32) {
	for _, p := range t.Partitions {
		for _, id := range p.ISR {
			if p.Leader >= 0 && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// leaderSizes asks each leader for the bytes of its partitions. A broker that denies the request returns no directories.
func leaderSizes(ctx context.Context, a *client.Admin, t *kmsg.MetadataResponseTopic) (map[client.TopicPartition]int64, error) {
	led := map[int32][]int32{}
	for _, p := range t.Partitions {
		if p.Leader >= 0 {
			led[p.Leader] = append(led[p.Leader], p.Partition)
		}
	}
	sizes := map[client.TopicPartition]int64{}
	for leader, partitions := range led {
		req := kmsg.NewPtrDescribeLogDirsRequest()
		req.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: *t.Topic, Partitions: partitions}}
		resp, err := client.CallBroker[*kmsg.DescribeLogDirsResponse](ctx, a, "describeLogDirs", leader, req)
		if err != nil {
			return nil, err
		}
		for _, dir := range resp.Dirs {
			for _, topic := range dir.Topics {
				for _, p := range topic.Partitions {
					if !p.IsFuture {
						sizes[client.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = p.Size
					}
				}
			}
		}
	}
	return sizes, nil
}

func (s *summary) stateOf(p partitionSummary) string {
	isSilent := func(id int32) bool { return slices.Contains(s.SilentBrokers, id) }
	switch {
	case p.Leader < 0 || p.End == nil:
		return "offline"
	case len(p.ISR) < len(p.Replicas) || slices.ContainsFunc(p.ISR, isSilent):
		return "under-replicated"
	case s.NoController:
		return "unknown"
	}
	return "ok"
}

func (s *summary) leaderIsSilent() bool {
	return slices.ContainsFunc(s.Partitions, func(p partitionSummary) bool { return slices.Contains(s.SilentBrokers, p.Leader) })
}

// blockedPartitions wait for a silent member of their ISR, which only a controller can remove.
func (s *summary) blockedPartitions() (blocked []int32) {
	for _, p := range s.Partitions {
		if s.NoController && slices.ContainsFunc(p.ISR, func(id int32) bool { return slices.Contains(s.SilentBrokers, id) }) {
			blocked = append(blocked, p.Partition)
		}
	}
	return blocked
}

// outage returns an error if the summary is incomplete or may be outdated.
func (s *summary) outage() error {
	var causes []string
	if s.NoController {
		causes = append(causes, "no active controller answers, so the leaders and ISRs are the last known ones")
	}
	for _, id := range s.SilentBrokers {
		causes = append(causes, fmt.Sprintf("broker %d does not answer", id))
	}
	if blocked := s.blockedPartitions(); len(blocked) > 0 {
		causes = append(causes, "these partitions take no writes with acks=all: "+command.JoinIDs(blocked, ", "))
	}
	if len(causes) == 0 {
		return nil
	}
	return errors.New(strings.Join(causes, "; ") + ". See quire cluster status")
}

func (s *summary) write(w io.Writer) {
	var rows [][]string
	for _, p := range s.Partitions {
		leader, size := strconv.Itoa(int(p.Leader)), "-"
		if p.Leader < 0 {
			leader = "-"
		}
		if p.Bytes != nil {
			size = units.FormatSize(*p.Bytes)
		}
		rows = append(rows, []string{strconv.Itoa(int(p.Partition)), leader, command.JoinIDs(p.Replicas, ","), command.JoinIDs(p.ISR, ","),
			command.Cell(p.Start), command.Cell(p.End), size, s.stateOf(p)})
	}
	fmt.Fprintf(w, "Topic %s has %s. Its id is %s.\n", s.Name, command.Count(int64(len(rows)), "partition"), s.ID)
	if s.Mirror != "" {
		fmt.Fprintf(w, "It is read-only, in the state %q. See quire mirror status.\n", s.Mirror)
	}
	fmt.Fprintln(w)
	command.WriteTable(w, []string{"PARTITION", "LEADER", "REPLICAS", "ISR", "START", "END", "SIZE", "STATE"}, rows)
	if len(s.Configs) > 0 {
		fmt.Fprintln(w)
		writeSettings(w, s.Configs)
	}
	if s.Traffic != nil {
		s.Traffic.write(w, s.Name)
	}
}
