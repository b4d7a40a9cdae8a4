package builtin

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
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/schemaregistry"
)

// validationPatience bounds a check of schema validation, which only serves a warning.
const validationPatience = 10 * time.Second

// withPatience leaves the command half of its time for its own work.
func withPatience(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, min(validationPatience, deadline.Left(ctx)/2))
}

// Warn prints a warning for each demand that no record may meet.
func Warn(ctx context.Context, env command.Env, a *client.Admin, demands []schemaregistry.Demand) (warned bool) {
	if len(demands) == 0 {
		return false
	}
	ctx, cancel := withPatience(ctx)
	defer cancel()
	registry := NewRegistry(a)
	defer registry.Close()
	warnings := schemaregistry.Warnings(ctx, demands, func() (*sr.Client, error) {
		// If the registry's topic exists, another registry may write the schemas there.
		if err := registry.Find(ctx); errors.Is(err, ErrNoRegistry) && !MayHaveSchemas(ctx, a) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		return registry.Client()
	})
	for _, warning := range warnings {
		fmt.Fprintln(env.Stderr, "Warning:", command.Printable(warning))
	}
	return len(warnings) > 0
}

// WarnOfTopics is Warn for the demands that topics have now. It returns the topics that have any.
func WarnOfTopics(ctx context.Context, env command.Env, a *client.Admin, topics ...string) (validating []string) {
	patient, cancel := withPatience(ctx)
	defer cancel()
	demands, err := demandsOf(patient, a, topics)
	if err != nil {
		fmt.Fprintln(env.Stderr, "Warning: The topics' schema validation could not be checked:", command.Printable(err.Error()))
	}
	Warn(ctx, env, a, demands)
	for _, d := range demands {
		validating = append(validating, d.Topic())
	}
	return slices.Compact(validating)
}

// TopicsThatValidate returns the topics that may validate records by a subject, among those whose configs the user may see.
func TopicsThatValidate(ctx context.Context, a *client.Admin, subject string) (topics []string, _ error) {
	ctx, cancel := withPatience(ctx)
	defer cancel()
	names, err := a.TopicNames(ctx)
	if err != nil {
		return nil, err
	}
	demands, err := demandsOf(ctx, a, names)
	for _, d := range demands {
		if d.MayUse(subject) {
			topics = append(topics, d.Topic())
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics), err
}

// IsDemandKey reports whether a topic config can change the topic's demands.
func IsDemandKey(key string) bool { return strings.HasPrefix(key, "confluent.") }

func demandsOf(ctx context.Context, a *client.Admin, names []string) (all []schemaregistry.Demand, _ error) {
	var keys []string
	for _, o := range config.Topic() {
		if IsDemandKey(o.Key) {
			keys = append(keys, o.Key)
		}
	}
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
			all = append(all, schemaregistry.Demands(r.ResourceName, configs)...)
		}
	}
	return all, nil
}

// MayHaveSchemas is false if the cluster says that the registry's topic does not exist.
func MayHaveSchemas(ctx context.Context, a *client.Admin) bool {
	meta, err := a.Metadata(ctx, "describeTopics", []string{schemaregistry.Topic})
	isUnknown := func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == kerr.UnknownTopicOrPartition.Code }
	return err != nil || !slices.ContainsFunc(meta.Topics, isUnknown)
}
