package rest

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/serde"
)

// demandsOf returns nothing to a caller who may not see the topic's configs.
func (c *call) demandsOf(topic string) []schemaregistry.Demand {
	demands := schemaregistry.Demands(topic, c.img.Configs(metadata.TopicResource, topic))
	if len(demands) == 0 || !c.seesTopic(topic) || !c.session.Has(acl.DescribeConfigs, acl.Topic, topic) {
		return nil
	}
	return demands
}

// warningsOf asks the built-in registry, by which brokers validate, even if the console decodes by another.
func (c *call) warningsOf(demands []schemaregistry.Demand) []string {
	ctx, cancel := context.WithTimeout(c.ctx, ownSubjectsPatience)
	defer cancel()
	return schemaregistry.Warnings(ctx, demands, func() (*sr.Client, error) {
		if !c.mayHaveSchemas() {
			return nil, nil
		}
		registry := serde.NewBuiltInRegistry(c.node.BuiltInRegistry(c.session))
		context.AfterFunc(ctx, registry.Close)
		return registry.Client()
	})
}

func (c *call) mayHaveSchemas() bool {
	for b := range c.img.Brokers() {
		if b.Has(private.RegistryFeature) {
			return true
		}
	}
	return c.img.Topic(metadata.SchemasTopic) != nil
}

func (c *call) topicsThatValidate(subject string) (topics []string) {
	for t := range c.img.Topics() {
		if slices.ContainsFunc(c.demandsOf(t.Name), func(d schemaregistry.Demand) bool { return d.MayUse(subject) }) {
			topics = append(topics, t.Name)
		}
	}
	slices.Sort(topics)
	return topics
}
