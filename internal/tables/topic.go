package tables

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/transfer"
)

// A topic is what the cluster says about one at the start of a pass.
type topic struct {
	name, clusterID, id string
	exists, compacted   bool
	tombstonesStay      time.Duration
	erasureStamp        string // changes with its erase requests; "" if there are none
	logs                []transfer.Log
	starts, ends        []int64 // an end is the last stable offset
}

func idText(id [16]byte) string { return kmeta.UUID(id).String() }

func describe(ctx context.Context, c *transfer.Cluster, name string) (*topic, error) {
	v, err := c.AnyBroker().View(ctx, name)
	if err != nil {
		return nil, transfer.RequestError(err, "reading the metadata")
	}
	c.Remember(v)
	t, found := &topic{name: name, clusterID: v.ClusterID}, v.Topics[name]
	if found == nil || found.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return t, nil
	}
	if err := transfer.ResponseError(found.ErrorCode, nil, "describing the topic"); err != nil {
		return nil, client.Needs(err, "Read on topic "+name)
	}
	t.exists, t.id = true, idText(found.TopicID)
	for partition := range found.Partitions {
		l, err := transfer.LogIn(v, client.TopicPartition{Topic: name, Partition: int32(partition)})
		if err != nil {
			return nil, err
		}
		t.logs = append(t.logs, l)
	}
	if t.starts, err = t.bounds(ctx, c, client.LogStart); err != nil {
		return nil, err
	}
	if t.ends, err = t.bounds(ctx, c, client.LastStable); err != nil {
		return nil, err
	}
	return t, t.readConfigs(ctx, c)
}

func (t *topic) bounds(ctx context.Context, c *transfer.Cluster, b client.Bound) (offsets []int64, _ error) {
	found, err := c.ListOffsets(ctx, t.logs, b)
	for _, l := range t.logs {
		offsets = append(offsets, found[l.TopicPartition])
	}
	return offsets, err
}

func (t *topic) readConfigs(ctx context.Context, c *transfer.Cluster) error {
	const policyConfig, tombstonesConfig = "cleanup.policy", "delete.retention.ms"
	names := []string{policyConfig, tombstonesConfig, erasedkeys.StampConfig}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.name, ConfigNames: names},
	}
	resp, err := client.Ask[*kmsg.DescribeConfigsResponse](ctx, c.Direct, t.broker(), req)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		if err := transfer.ResponseError(r.ErrorCode, r.ErrorMessage, "reading the topic's configs"); err != nil {
			return client.Needs(err, "DescribeConfigs on topic "+t.name)
		}
		for _, config := range r.Configs {
			switch {
			case config.Value == nil:
			case config.Name == policyConfig:
				t.compacted = strings.Contains(*config.Value, "compact")
			case config.Name == tombstonesConfig:
				ms, err := strconv.ParseInt(*config.Value, 10, 64)
				if err != nil {
					return fmt.Errorf("%s: %w", tombstonesConfig, err)
				}
				t.tombstonesStay = time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
			case config.Name == erasedkeys.StampConfig:
				t.erasureStamp = *config.Value
			}
		}
	}
	return nil
}

// broker returns the one that is asked about erasures, so that its stamp goes with its requests.
func (t *topic) broker() string {
	if len(t.logs) == 0 {
		return transfer.AnyAddress
	}
	return t.logs[0].Leader
}

// A StoppedError says why a table cannot go on by itself, and what to do.
type StoppedError struct{ text string }

func (e *StoppedError) Error() string { return e.text }

func stoppedf(format string, args ...any) error { return &StoppedError{fmt.Sprintf(format, args...)} }

// IsStopped reports whether an error has a StoppedError.
func IsStopped(err error) bool { return errors.As(err, new(*StoppedError)) }

const startAnew = "The table keeps its rows. To get the topic's records, write a new table to another URL"

// isOf reports whether the topic is the one that the table has read, as far as its id shows.
func (s *state) isOf(t *topic) bool {
	return t.exists && t.clusterID == s.ClusterID && t.id == s.TopicID && s.Truncated == ""
}

// check returns a StoppedError unless the table can go on with the topic, as far as its id and its offsets show. keeps I4
func (s *state) check(t *topic) error {
	const truncated = "the topic was truncated, and has lost records that the table has: %s. " + startAnew
	const ifSame = ". If the topic is a standby's copy or a restore, with the same offsets, add --continue %[1]s"
	switch {
	case s.Truncated != "":
		return stoppedf(truncated, s.Truncated)
	case t.clusterID != s.ClusterID:
		return stoppedf("the table has topic %s of cluster %s, and this is cluster %s. Check --bootstrap-server"+ifSame,
			t.name, s.ClusterID, t.clusterID)
	case !t.exists:
		return nil
	case t.id != s.TopicID:
		return stoppedf("topic %s was deleted and created again. "+startAnew+ifSame, t.name)
	}
	if err := s.checkEnds(t.ends); err != nil {
		return stoppedf(truncated, err)
	}
	for i, l := range t.logs {
		if next := s.position(i).Next; next < t.starts[i] {
			return stoppedf("%s has lost %s from %d on before the table got them. To go on without them, add --continue %s. "+
				"To prevent that, give the topic a longer retention, or add the table's group to its retention.hold.groups",
				l, units.Count(t.starts[i]-next, "offset"), next, t.name)
		}
	}
	return nil
}

// lag counts the offsets that the table lacks.
func (s *state) lag(t *topic) (offsets int64) {
	for i := range t.logs {
		offsets += max(t.ends[i]-max(s.position(i).Next, t.starts[i]), 0)
	}
	return offsets
}

// skipToStarts moves each position that is below its log's start there, and adds those of new partitions.
func (s *state) skipToStarts(t *topic) {
	for i, start := range t.starts {
		if i == len(s.Partitions) {
			s.Partitions = append(s.Partitions, position{})
		}
		if s.Partitions[i].Next < start {
			s.Partitions[i] = position{Start: start, Next: start}
		}
	}
}
