package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
)

const deadLetters = "errors.deadletterqueue.group.enable"

// checkSchemasTopic refuses an action that would lose schemas, if the topic is that of a running schema registry.
func (c *Controller) checkSchemasTopic(img *metadata.Image, code *kerr.Error, topic, action string) error {
	if !img.HoldsSchemas(topic) || !c.Layers(img, c.options.NodeID).Of(config.ProtectSchemasKey).Bool() {
		return nil
	}
	return refuse(code, fmt.Sprintf("%s %s would lose the schemas of the schema registry. Their ids would go to other schemas, "+
		"and existing records would be read with the wrong ones. To allow it, run quire cluster config %s=false.",
		action, topic, config.ProtectSchemasKey))
}

// deletesNoSchemas reports whether a request names the registry's topic, and that is empty.
func (c *Controller) deletesNoSchemas(ctx context.Context, requested []kmsg.DeleteTopicsRequestTopic) bool {
	namesIt := func(t kmsg.DeleteTopicsRequestTopic) bool { return t.Topic != nil && *t.Topic == metadata.SchemasTopic }
	return c.options.HasNoSchemas != nil && slices.ContainsFunc(requested, namesIt) && c.options.HasNoSchemas(ctx)
}

// checkSchemaConfigs refuses to let the registry's topic expire, and to turn validation on where a broker would ignore it.
func (c *Controller) checkSchemaConfigs(img *metadata.Image, topic string, before, after map[string]string) error {
	const policy = "cleanup.policy"
	if before[policy] != after[policy] && strings.TrimSpace(after[policy]) != "compact" {
		if err := c.checkSchemasTopic(img, kerr.InvalidConfig, topic, "Any "+policy+" but compact on"); err != nil {
			return err
		}
	}
	for _, key := range config.ValidationKeys {
		if metadata.IsTrue(after[key]) && metadata.IsTrue(after[deadLetters]) {
			return refuse(kerr.InvalidConfig, fmt.Sprintf("%s and %s cannot both be true: a dead-letter queue must take every record.",
				key, deadLetters))
		}
		if !metadata.IsTrue(after[key]) || metadata.IsTrue(before[key]) {
			continue
		}
		if _, internal := internalTopics[topic]; internal || topic == metadata.SchemasTopic {
			return refuse(kerr.InvalidConfig, fmt.Sprintf("%s cannot be set on %s, whose records have no schemas.", key, topic))
		}
		if err := c.checkBrokersApply(img, key); err != nil {
			return err
		}
	}
	return checkDataValidation(topic, after)
}

// checkDataValidation ties refusals to the check of ids, which is all that a broker of 0.6.0 applies.
func checkDataValidation(topic string, configs map[string]string) error {
	_, internal := internalTopics[topic]
	for i, key := range config.DataValidationKeys {
		switch mode, ids := strings.TrimSpace(configs[key]), config.ValidationKeys[i]; {
		case mode == "" || mode == config.IgnoreData:
		case internal || topic == metadata.SchemasTopic || metadata.IsTrue(configs[deadLetters]):
			return refuse(kerr.InvalidConfig, key+" cannot be set on an internal topic or a dead-letter queue.")
		case mode == config.RefuseData && !metadata.IsTrue(configs[ids]):
			return refuse(kerr.InvalidConfig, fmt.Sprintf("%s=%s needs %s=true. Change both together.", key, mode, ids))
		}
	}
	return nil
}
