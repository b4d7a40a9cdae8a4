package demo

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/serde"
)

const (
	reviewsTopic      = "reviews"
	reviewsPerVersion = 60
	reviewSchema      = `{"type":"record","name":"Review","namespace":"shop","fields":[
		{"name":"sku","type":"string"},{"name":"stars","type":"int"}%s]}`
)

// reviewVersions has what each version adds to reviewSchema, and to its records.
var reviewVersions = []struct{ field, member string }{
	{},
	{`,{"name":"verified","type":"boolean","default":false}`, `,"verified":true`},
}

// reviews registers two versions of an Avro schema, and returns a validated topic with records of both.
func reviews(ctx context.Context, registry *serde.Registry) (t topic, _ error) {
	api, err := registry.Client()
	if err != nil {
		return t, err
	}
	random := rand.New(rand.NewPCG(4, 4))
	var values [][]byte
	for _, version := range reviewVersions {
		const subject = reviewsTopic + "-value"
		if _, err := api.CreateSchema(ctx, subject, sr.Schema{Schema: fmt.Sprintf(reviewSchema, version.field)}); err != nil {
			return t, err
		}
		encoder, err := registry.Encoder(ctx, subject, "")
		if err != nil {
			return t, err
		}
		for range reviewsPerVersion {
			sku := pick(random, "notebook", "fountain-pen", "ink", "envelopes")
			value, err := encoder.Encode(fmt.Appendf(nil, `{"sku":%q,"stars":%d%s}`, sku, 1+random.IntN(5), version.member))
			if err != nil {
				return t, err
			}
			values = append(values, value)
		}
	}
	return topic{
		name: reviewsTopic, partitions: 1, configs: "confluent.value.schema.validation=true", backlog: len(values), span: time.Hour,
		record: func(r *rand.Rand, n int) *kgo.Record { return &kgo.Record{Key: customerKey(r), Value: values[n]} },
	}, nil
}
