package schemaregistry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
)

// A Demand is a topic's rule that its keys, or its values, have a registered schema.
type Demand struct{ topic, field, strategy string }

// Demands returns those that a topic's configs turn on.
func Demands(topic string, configs map[string]string) (all []Demand) {
	for _, field := range []string{"key", "value"} {
		if metadata.IsTrue(configs["confluent."+field+".schema.validation"]) {
			strategy := config.ShortStrategy(configs["confluent."+field+".subject.name.strategy"])
			all = append(all, Demand{topic, field, cmp.Or(strategy, config.TopicNameStrategy)})
		}
	}
	return all
}

// MayUse reports whether the strategy can give a subject. It takes a record's name to have no hyphen.
func (d Demand) MayUse(subject string) bool {
	name, ofTopic := strings.CutPrefix(subject, d.topic+"-")
	switch d.strategy {
	case config.RecordNameStrategy:
		return !strings.Contains(subject, "-")
	case config.TopicRecordNameStrategy:
		return ofTopic && !strings.Contains(name, "-")
	}
	return ofTopic && name == d.field
}

// An Opener returns a client of the cluster's registry, or nil if the cluster is known to have no schemas.
type Opener func() (*sr.Client, error)

// Warnings has a sentence for each demand that no record can meet, or of which the registry does not tell.
func Warnings(ctx context.Context, demands []Demand, open Opener) (all []string) {
	if len(demands) == 0 {
		return nil
	}
	api, openErr := open()
	for _, d := range demands {
		obstacle, err := "no broker serves a schema registry (schema.registry.listener)", openErr
		if api != nil {
			obstacle, err = d.obstacle(ctx, api)
		}
		if err != nil {
			const format = "Topic %s may refuse every %s: its subjects could not be checked (%.300v)."
			all = append(all, fmt.Sprintf(format, d.topic, d.field, err))
		} else if obstacle != "" {
			all = append(all, fmt.Sprintf("Topic %s will refuse every %s, because %s.", d.topic, d.field, obstacle))
		}
	}
	return all
}

// NewDemands returns those that a change of a topic's configs turns on or alters.
func NewDemands(topic string, before, after map[string]string) []Demand {
	old := Demands(topic, before)
	return slices.DeleteFunc(Demands(topic, after), func(d Demand) bool { return slices.Contains(old, d) })
}

// Topic is the topic that makes the demand.
func (d Demand) Topic() string { return d.topic }

func (d Demand) obstacle(ctx context.Context, api *sr.Client) (string, error) {
	if d.strategy != config.TopicNameStrategy {
		subjects, err := api.Subjects(ctx)
		if err != nil || slices.ContainsFunc(subjects, d.MayUse) {
			return "", err
		}
		return "no subject that you may read fits " + d.strategy, nil
	}
	subject := d.topic + "-" + d.field
	_, err := api.SubjectVersions(ctx, subject) // unlike the list, this follows an alias
	if refusal, ok := errors.AsType[*sr.ResponseError](err); ok && refusal.ErrorCode == sr.ErrSubjectNotFound.Code {
		return "the subject " + subject + " has no schema yet", nil
	}
	return "", err
}
