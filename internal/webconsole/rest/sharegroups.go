package rest

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/share/deadletter"
)

// countDeadLetters asks the coordinators, one of which has the progress of the group's redrives.
func countDeadLetters(c *call) (any, error) {
	if topic := deadletter.Topic(c.img, c.group()); topic == "" || !c.seesTopic(topic) {
		return admin.WaitingLetters{Exact: true}, nil
	}
	share := func() ([]admin.WaitingLetters, error) {
		if !c.node.Admin.Lag.CountsLettersOf(c.img, c.group()) {
			return nil, nil
		}
		counted, known := c.node.Admin.Lag.WaitingLetters(c.img, c.group())
		if !known {
			return nil, nil
		}
		return []admin.WaitingLetters{counted}, nil
	}
	return gatherGroups(c, share, func(all []admin.WaitingLetters, _ Gaps) (any, error) {
		if len(all) == 0 {
			return nil, unavailable("the dead letters cannot be counted now: a coordinator or a leader of their topic does not answer")
		}
		return all[0], nil
	})
}

func describeGroupConfigs(c *call) (any, error) {
	return c.configs(kmsg.ConfigResourceTypeGroupConfig, c.group(), config.Group())
}

// setBackoff sets both configs of a share group's back-off. Their values may have units.
func setBackoff(c *call) (any, error) {
	var body struct{ First, Longest string }
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: c.group()}
	for _, wanted := range [][2]string{{"share.delivery.backoff.ms", body.First}, {"share.delivery.backoff.max.ms", body.Longest}} {
		change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: wanted[0], Op: kmsg.IncrementalAlterConfigOpDelete}
		if wanted[1] != "" {
			plain, err := withoutUnit(wanted[0], wanted[1])
			if err != nil {
				return nil, err
			}
			change.Op, change.Value = kmsg.IncrementalAlterConfigOpSet, &plain
		}
		resource.Configs = append(resource.Configs, change)
	}
	return done{}, c.alter(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}})
}
