package repartition

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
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
		return err
	})
}

// erasureStamp returns the source's erasedkeys.StampConfig, or "".
func (j *job) erasureStamp(ctx context.Context) (stamp string, _ error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: j.Source, ConfigNames: []string{erasedkeys.StampConfig}},
	}
	err := j.retry(ctx, "looking for erasures from topic "+j.Source, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, j.client)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			err = errors.Join(err, kerr.ErrorForCode(r.ErrorCode))
			for _, c := range r.Configs {
				if c.Name == erasedkeys.StampConfig && c.Value != nil {
					stamp = *c.Value
				}
			}
		}
		return err
	})
	return stamp, err
}
