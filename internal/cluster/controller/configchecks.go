package controller

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// This file validates config changes. configs.go turns the valid ones into records.

// configValueMax bounds a stored value, in UTF-16 code units. Kafka has the same bound, so each can read the other's metadata log.
const configValueMax = 32767

// checkForm sets the err field of the changes that are malformed, whatever the cluster's state is.
func checkForm(changes []configChange) {
	type resource struct {
		kind int8
		name string
	}
	named := make(map[resource]int, len(changes))
	for i := range changes {
		named[resource{changes[i].resource, changes[i].name}]++
	}
	for i := range changes {
		ch := &changes[i]
		if named[resource{ch.resource, ch.name}] > 1 {
			ch.err = refuse(kerr.InvalidRequest, "Each resource must appear at most once.")
			continue
		}
		ch.err = cmp.Or(checkOps(ch.ops), ch.err) // a well-formed change keeps its authorization error
	}
}

func checkOps(ops []configOp) error {
	seen := make(map[string]bool, len(ops))
	var null []string
	for _, op := range ops {
		if seen[op.key] {
			return refuse(kerr.InvalidRequest, "Error due to duplicate config keys")
		}
		seen[op.key] = true
		if op.value == nil && op.op != kmsg.IncrementalAlterConfigOpDelete {
			null = append(null, op.key)
		}
	}
	if len(null) > 0 {
		return refuse(kerr.InvalidRequest, "Null value not supported for : "+strings.Join(null, ", "))
	}
	for _, op := range ops {
		if op.op < kmsg.IncrementalAlterConfigOpSet || op.op > kmsg.IncrementalAlterConfigOpSubtract {
			return refuse(kerr.InvalidRequest, fmt.Sprintf("Unknown operation type %d for config key: %s", int8(op.op), op.key))
		}
	}
	return nil
}

// checkResource checks the type and the name of the resource, and returns the options of that type.
func (c *Controller) checkResource(img *metadata.Image, ch *configChange) ([]config.Option, error) {
	switch ch.resource {
	case metadata.TopicResource:
		return config.Topic(), nil
	case metadata.BrokerResource:
		if ch.name == "" {
			return config.Broker(), nil
		}
		id, err := strconv.ParseInt(ch.name, 10, 32)
		if err != nil {
			return nil, refuse(kerr.InvalidRequest, "Node id must be an integer, but it is: "+ch.name)
		}
		if int32(id) != c.options.NodeID && img.Broker(int32(id)) == nil && img.Controller(int32(id)) == nil {
			return nil, refuse(kerr.InvalidRequest,
				fmt.Sprintf("Unexpected broker id, expected %d, but received %s", c.options.NodeID, ch.name))
		}
		ch.name = strconv.Itoa(int(id)) // normalized, because configs stored under "01" would never be found
		return config.Broker(), nil
	case metadata.ClientMetricsResource:
		return config.ClientMetrics(), nil
	case metadata.GroupResource:
		return config.Group(), nil
	}
	return nil, refuse(kerr.InvalidRequest, fmt.Sprintf("Unknown resource type %d", ch.resource))
}

// checkRecords refuses values that are too long, cordoned.log.dirs before 4.3-IV0, and changes of min.insync.replicas that the ELR does
// not allow.
func checkRecords(img *metadata.Image, ch *configChange, recs []kmeta.Record) error {
	elr := img.Features()[metadata.ELRVersion] > 0
	for _, r := range recs {
		r := r.(*kmeta.ConfigRecord)
		switch {
		case elr && r.Name == minISR && ch.resource == metadata.BrokerResource && ch.name != "":
			return refuse(kerr.InvalidConfig, "Broker-level min.insync.replicas cannot be altered while ELR is enabled.")
		case elr && r.Name == minISR && ch.resource == metadata.BrokerResource && r.Value == nil:
			return refuse(kerr.InvalidConfig, "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.")
		case r.Name == cordonedDirs && ch.resource == metadata.BrokerResource && img.MetadataVersion() < metadata.CordonLevel:
			return refuse(kerr.InvalidConfig,
				"The cordoned.log.dirs configuration value cannot be set because it requires metadata.version >= 4.3-IV0")
		case r.Value != nil:
			if err := checkLength(*r.Value); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkLength(value string) error {
	if utf16Length(value) > configValueMax {
		return refuse(kerr.InvalidConfig,
			fmt.Sprintf("The configuration value cannot be added because it exceeds the maximum value size of %d bytes.", configValueMax))
	}
	return nil
}

// utf16Length returns the length of s in UTF-16 code units, like Java's String.length. For a string within configValueMax bytes it
// returns the bytes, which is enough for the limit.
func utf16Length(s string) int {
	if len(s) <= configValueMax {
		return len(s)
	}
	n := 0
	for _, r := range s {
		n += utf16.RuneLen(r)
	}
	return n
}

// checkValues validates all values that a resource has after the change.
func (c *Controller) checkValues(img *metadata.Image, ch *configChange, after map[string]string) error {
	switch ch.resource {
	case metadata.TopicResource:
		if ch.name == "" {
			return refuse(kerr.InvalidRequest, "Default topic resources are not allowed.")
		}
		if err := CheckTopicName(ch.name); err != nil {
			return err
		}
		return c.checkTopicConfigs(img, ch.name, img.Configs(ch.resource, ch.name), after)
	case metadata.ClientMetricsResource:
		if ch.name == "" {
			return refuse(kerr.InvalidRequest, "Default client metrics resources are not allowed.")
		}
		err := config.ValidateClientMetrics(after)
		var invalid *config.InvalidError
		if errors.As(err, &invalid) && invalid.Key != "match" {
			return refuse(kerr.InvalidRequest, invalid.Message)
		}
		return err
	case metadata.GroupResource:
		if ch.name == "" {
			return refuse(kerr.InvalidRequest, "Default group resources are not allowed.")
		}
		if err := config.ValidateGroup(after, c.Layers(img, c.options.NodeID)); err != nil {
			return err
		}
		return checkDeadLetterTopic(after)
	}
	return nil
}

// checkDeadLetterTopic refuses a group's dead-letter topic if no topic can have its name.
func checkDeadLetterTopic(overrides map[string]string) error {
	const key = "errors.deadletterqueue.topic.name"
	name := strings.TrimSpace(overrides[key])
	if invalid, ok := errors.AsType[*refusal](CheckTopicName(name)); ok && name != "" {
		return refuse(kerr.InvalidConfig, key+": "+invalid.message)
	}
	return nil
}

// checkTopicConfigs checks a topic's overrides. before is nil for a new topic.
func (c *Controller) checkTopicConfigs(img *metadata.Image, topic string, before, after map[string]string) error {
	if err := config.ValidateTopicOn(after, c.Layers(img, c.options.NodeID)); err != nil {
		return err
	}
	return cmp.Or(checkTieringChange(topic, before, after), c.checkInternalConfigs(img, topic, before, after),
		c.checkRetentionChange(img, topic, before, after), c.checkSchemaConfigs(img, topic, before, after))
}
