package deadletter

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
)

// TopicKey is the group config that names the dead-letter topic.
const TopicKey = "errors.deadletterqueue.topic.name"

const (
	copyKey       = "errors.deadletterqueue.copy.record.enable"
	enableKey     = "errors.deadletterqueue.group.enable"
	prefixKey     = "errors.deadletterqueue.topic.name.prefix"
	autoCreateKey = "errors.deadletterqueue.auto.create.topics.enable"
)

// Topic returns the dead-letter topic that a group names, or "".
func Topic(img *metadata.Image, group string) string {
	name, _ := img.Config(metadata.GroupResource, group, TopicKey)
	return strings.TrimSpace(name)
}

// Enabled reports whether the records that a group gives up get dead letters.
func Enabled(img *metadata.Image, group string) bool {
	return img.DeadLettersEnabled() && Topic(img, group) != ""
}

// Groups returns the groups that name a dead-letter topic.
func Groups(img *metadata.Image) []string {
	return slices.DeleteFunc(img.ConfigResources(metadata.GroupResource), func(group string) bool { return Topic(img, group) == "" })
}

func isTrue(img *metadata.Image, resource int8, name, key string) bool {
	text, _ := img.Config(resource, name, key)
	return strings.EqualFold(strings.TrimSpace(text), "true")
}

// A Refusal is a failure that a retry cannot cure.
type Refusal struct {
	Err error
	Fix string
}

func (r *Refusal) Error() string { return r.Err.Error() }
func (r *Refusal) Unwrap() error { return r.Err }

// Check returns why a group's dead letters cannot go to its topic, in Kafka's words, or nil. keeps I3
func Check(img *metadata.Image, settings config.Layers, group string) *Refusal {
	topic, prefix := Topic(img, group), settings.Of(prefixKey).Text
	refuse := func(cause, more, fix string) *Refusal {
		return &Refusal{fmt.Errorf("%s share group: %s, topic: %s%s.", cause, group, topic, more), fix} //lint:ignore ST1005 Kafka's words
	}
	switch exists := img.Topic(topic) != nil; {
	case topic == "":
		return refuse("Configured DLQ topic name is empty in", "", "set the group's "+TopicKey)
	case strings.HasPrefix(topic, "__"):
		return refuse("Configured DLQ topic name cannot start with __ in", "", "change the group's "+TopicKey)
	case exists && !isTrue(img, metadata.TopicResource, topic, enableKey):
		return refuse("DLQ is not enabled on configured DLQ topic for", "", "set "+enableKey+"=true on the topic")
	case !exists && !settings.Of(autoCreateKey).Bool():
		return refuse("DLQ topic does not exist and auto create is disabled on cluster for", "", "create the topic with "+enableKey+"=true")
	case !strings.HasPrefix(topic, prefix):
		return refuse("Configured DLQ topic name does not comply with the DLQ topic prefix in", ", prefix: "+prefix,
			"change the group's "+TopicKey+", or the brokers' "+prefixKey)
	}
	return nil
}
