package controller

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/metadata"
)

// checkRetentionChange refuses to turn on retention.exact, log.retention.exact or retention.hold.groups where the setting would be
// ignored. topic is "" for a broker's configs. Turning the settings off is always allowed.
func (c *Controller) checkRetentionChange(img *metadata.Image, topic string, before, after map[string]string) error {
	var key string
	switch groups := after["retention.hold.groups"]; {
	case topic == "":
		key = "log.retention.exact"
		if turnsOn := metadata.IsTrue(after[key]) && !metadata.IsTrue(before[key]); !turnsOn {
			return nil
		}
	case metadata.IsTrue(after["retention.exact"]) && !metadata.IsTrue(before["retention.exact"]):
		key = "retention.exact"
	case strings.TrimSpace(groups) != "" && strings.TrimSpace(before["retention.hold.groups"]) == "":
		key = "retention.hold.groups"
	default:
		return nil
	}
	if t, internal := internalTopics[topic]; internal {
		return refuse(kerr.InvalidConfig, fmt.Sprintf("%s cannot be set on %s, which holds %s.", key, topic, t.holds))
	}
	return c.checkBrokersApply(img, key)
}
