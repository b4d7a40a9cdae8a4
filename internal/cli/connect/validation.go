package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/schemaregistry"
)

// validationPatience bounds a check of schema validation, which only serves a warning.
const validationPatience = 10 * time.Second

// withPatience leaves the command half of its time for its own work.
func withPatience(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, min(validationPatience, deadline.Left(ctx)/2))
}

// A Validation is a topic's demand that its keys, or its values, have a registered schema.
type Validation struct{ topic, field, strategy string }

// Validations returns those that a topic's configs turn on.
func Validations(topic string, configs map[string]string) (all []Validation) {
	for _, field := range []string{"key", "value"} {
		if metadata.IsTrue(configs["confluent."+field+".schema.validation"]) {
			strategy := config.ShortStrategy(configs["confluent."+field+".subject.name.strategy"])
			all = append(all, Validation{topic, field, cmp.Or(strategy, config.TopicNameStrategy)})
		}
	}
	return all
}

// mayUse reports whether the strategy can give a subject. It takes a record's name to have no hyphen.
func (v Validation) mayUse(subject string) bool {
	name, ofTopic := strings.CutPrefix(subject, v.topic+"-")
	switch v.strategy {
	case config.RecordNameStrategy:
		return !strings.Contains(subject, "-")
	case config.TopicRecordNameStrategy:
		return ofTopic && !strings.Contains(name, "-")
	}
	return ofTopic && name == v.field
}

// Warning returns a sentence if no record can pass, or if the registry does not tell. Otherwise it returns "".
func (v Validation) Warning(ctx context.Context, a *client.Admin) string {
	ctx, cancel := withPatience(ctx)
	defer cancel()
	switch obstacle, err := v.obstacle(ctx, a); {
	case err != nil:
		return fmt.Sprintf("Topic %s may refuse every %s: its subjects could not be checked (%.300v).", v.topic, v.field, err)
	case obstacle != "":
		return fmt.Sprintf("Topic %s will refuse every %s, because %s.", v.topic, v.field, obstacle)
	}
	return ""
}

func (v Validation) obstacle(ctx context.Context, a *client.Admin) (string, error) {
	registry := NewBuiltInRegistry(a)
	defer registry.Close()
	// If the registry's topic exists, another registry may write the schemas there.
	if err := registry.Find(ctx); errors.Is(err, ErrNoRegistry) && !MayHaveSchemas(ctx, a) {
		return err.Error(), nil
	} else if err != nil {
		return "", err
	}
	api, err := registry.Client()
	if err != nil {
		return "", err
	}
	if v.strategy != config.TopicNameStrategy {
		subjects, err := api.Subjects(ctx)
		if err != nil || slices.ContainsFunc(subjects, v.mayUse) {
			return "", err
		}
		return "no subject that you may read fits " + v.strategy, nil
	}
	subject := v.topic + "-" + v.field
	_, err = api.SubjectVersions(ctx, subject) // unlike the list, this follows an alias
	if refusal, ok := errors.AsType[*sr.ResponseError](err); ok && refusal.ErrorCode == sr.ErrSubjectNotFound.Code {
		return "the subject " + subject + " has no schema yet", nil
	}
	return "", err
}

// TopicsThatValidate returns the topics that may validate records by a subject, among those whose configs the user may see.
func TopicsThatValidate(ctx context.Context, a *client.Admin, subject string) (topics []string, _ error) {
	ctx, cancel := withPatience(ctx)
	defer cancel()
	names, err := a.TopicNames(ctx)
	if err != nil {
		return nil, err
	}
	keys := slices.DeleteFunc(TopicConfigKeys(), func(key string) bool { return !strings.HasPrefix(key, "confluent.") })
	for some := range slices.Chunk(names, 500) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range some {
			req.Resources = append(req.Resources,
				kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: keys})
		}
		resp, err := client.Call[*kmsg.DescribeConfigsResponse](ctx, a, "describeConfigs", req)
		if err != nil {
			return nil, err
		}
		for _, r := range resp.Resources {
			configs := map[string]string{}
			for _, c := range r.Configs {
				configs[c.Name] = *cmp.Or(c.Value, new(""))
			}
			if slices.ContainsFunc(Validations(r.ResourceName, configs), func(v Validation) bool { return v.mayUse(subject) }) {
				topics = append(topics, r.ResourceName)
			}
		}
	}
	slices.Sort(topics)
	return topics, nil
}

// MayHaveSchemas is false if the cluster says that the registry's topic does not exist.
func MayHaveSchemas(ctx context.Context, a *client.Admin) bool {
	meta, err := a.Metadata(ctx, "describeTopics", []string{schemaregistry.Topic})
	isUnknown := func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == kerr.UnknownTopicOrPartition.Code }
	return err == nil && !slices.ContainsFunc(meta.Topics, isUnknown)
}
