package repartition

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/metadata"
)

// storeOriginal tells the cluster that the target has records of the source, so that an erasure from the source reaches it. keeps I10
func (j *job) storeOriginal(ctx context.Context) error {
	var changes client.ConfigChanges
	changes.Add(kmsg.ConfigResourceTypeTopic, j.Target, metadata.CopyOfConfig, &j.Source)
	return j.retry(ctx, "marking topic "+j.Target+" as a copy", func(ctx context.Context) error {
		err := client.Once(j.client).AlterConfigs(ctx, changes)
		if errors.Is(err, kerr.InvalidConfig) { // Apache Kafka, or an older Quire
			return nil
		}
		j.isKnownCopy = err == nil
		return err
	})
}

// erasedSince reports whether the source has got an erase request since it had a stamp. It is the first step of a transaction; see
// eraseclient.ProgressPrefix. keeps I12
func (j *job) erasedSince(ctx context.Context, stamp string) (bool, error) {
	if !j.isKnownCopy {
		return false, nil
	}
	empty, err := json.Marshal(state{Format: progressFormat, Run: j.run})
	if err != nil {
		return false, err
	}
	j.produce(ctx, &kgo.Record{Topic: j.progressTopic.name, Partition: statePartition, Value: empty})
	if err := j.flush(ctx); err != nil {
		return false, err
	}
	now, err := j.erasureStamp(ctx)
	return now != stamp, err
}

// erasureStamp returns the source's erasedkeys.StampConfig, or "". It asks each leader, since one that is behind still serves the records.
func (j *job) erasureStamp(ctx context.Context) (string, error) {
	if !j.isKnownCopy {
		return "", nil
	}
	var stamps []string
	err := j.retry(ctx, "looking for erasures from topic "+j.Source, func(ctx context.Context) error {
		source, err := j.lookUp(ctx, j.Source)
		if err != nil {
			return err
		}
		stamps = nil
		for _, leader := range slices.Compact(slices.Sorted(slices.Values(source.leaders))) {
			stamp, err := j.stampAt(ctx, leader)
			if err != nil {
				return err
			}
			stamps = append(stamps, stamp)
		}
		return nil
	})
	slices.Sort(stamps)
	return strings.Join(slices.Compact(stamps), ","), err
}

func (j *job) stampAt(ctx context.Context, leader int32) (stamp string, _ error) {
	if leader < 0 {
		return "", kerr.LeaderNotAvailable
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: j.Source, ConfigNames: []string{erasedkeys.StampConfig}},
	}
	resp, err := req.RequestWith(ctx, j.client.Broker(int(leader)))
	if err != nil {
		return "", err
	}
	for _, r := range resp.Resources {
		err = errors.Join(err, kerr.ErrorForCode(r.ErrorCode))
		for _, c := range r.Configs {
			if c.Name == erasedkeys.StampConfig && c.Value != nil {
				stamp = *c.Value
			}
		}
	}
	return stamp, err
}
