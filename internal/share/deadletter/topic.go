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
	return saysTrue(text)
}

func saysTrue(text string) bool { return strings.EqualFold(strings.TrimSpace(text), "true") }

// A Refusal is a failure that a retry cannot cure.
type Refusal struct {
	Err error
	Fix string
}

func (r *Refusal) Error() string { return r.Err.Error() }
func (r *Refusal) Unwrap() error { return r.Err }

// A Setup is all that decides whether a group's dead letters can go to its topic.
type Setup struct {
	Group, Topic string
	Enabled      bool // the cluster's share.version has dead letters

	topicExists, topicAllows, autoCreate bool
	prefix                               string
}

// NewSetup returns an enabled Setup from the configs that a client can describe. ofTopic is nil if the topic does not exist.
func NewSetup(group, topic string, ofTopic, ofBroker map[string]string) Setup {
	return Setup{
		Group: group, Topic: topic, Enabled: true, topicExists: ofTopic != nil,
		topicAllows: saysTrue(ofTopic[enableKey]), autoCreate: saysTrue(ofBroker[autoCreateKey]), prefix: ofBroker[prefixKey],
	}
}

// SetupOf returns a group's Setup on a broker.
func SetupOf(img *metadata.Image, settings config.Layers, group string) Setup {
	topic := Topic(img, group)
	return Setup{
		Group: group, Topic: topic, Enabled: img.DeadLettersEnabled(), topicExists: img.Topic(topic) != nil,
		topicAllows: isTrue(img, metadata.TopicResource, topic, enableKey),
		autoCreate:  settings.Of(autoCreateKey).Bool(), prefix: settings.Of(prefixKey).Text,
	}
}

// Check returns why the topic cannot take dead letters, in Kafka's words, or nil. keeps I3
func (s Setup) Check() *Refusal {
	refuse := func(cause, more, fix string) *Refusal {
		err := fmt.Errorf("%s share group: %s, topic: %s%s.", cause, s.Group, s.Topic, more) //lint:ignore ST1005 Kafka's words
		return &Refusal{err, fix}
	}
	switch {
	case s.Topic == "":
		return refuse("Configured DLQ topic name is empty in", "", "set the group's "+TopicKey)
	case strings.HasPrefix(s.Topic, "__"):
		return refuse("Configured DLQ topic name cannot start with __ in", "", "change the group's "+TopicKey)
	case s.topicExists && !s.topicAllows:
		return refuse("DLQ is not enabled on configured DLQ topic for", "", "set "+enableKey+"=true on the topic")
	case !s.topicExists && !s.autoCreate:
		return refuse("DLQ topic does not exist and auto create is disabled on cluster for", "", "create the topic with "+enableKey+"=true")
	case !strings.HasPrefix(s.Topic, s.prefix):
		return refuse("Configured DLQ topic name does not comply with the DLQ topic prefix in", ", prefix: "+s.prefix,
			"change the group's "+TopicKey+", or the brokers' "+prefixKey)
	}
	return nil
}
