package backup

import (
	"strconv"

	"github.com/quire-log/quire/internal/config"
)

// inheritedConfigs decide which records a topic keeps and takes. A backup holds them also if the source's brokers set them for all
// topics, so a topic without one had Kafka's default. Each function tells whether the target's value is stricter than that default.
var inheritedConfigs = map[string]func(target, source string) bool{
	"cleanup.policy":                  func(target, source string) bool { return target != source && target != "" },
	"retention.ms":                    lowerLimit,
	"retention.bytes":                 lowerLimit,
	"retention.exact":                 differs,
	"delete.retention.ms":             lowerLimit,
	"min.compaction.lag.ms":           lowerLimit,
	"max.compaction.lag.ms":           lowerLimit,
	"max.message.bytes":               lowerLimit,
	"max.decompressed.message.bytes":  lowerLimit,
	"message.timestamp.type":          differs,
	"message.timestamp.before.max.ms": lowerLimit,
	"message.timestamp.after.max.ms":  lowerLimit,
}

func differs(target, source string) bool { return target != source }

// lowerLimit compares two limits, of which a negative one is none.
func lowerLimit(target, source string) bool {
	t, targetErr := strconv.ParseInt(target, 10, 64)
	s, sourceErr := strconv.ParseInt(source, 10, 64)
	if targetErr != nil || sourceErr != nil {
		return true
	}
	return t >= 0 && (s < 0 || t < s)
}

// overrideDefaults gives a topic the source's value wherever a default of the target would delete or refuse more. effective has
// the configs that the topic would get, and is updated. If it is empty, the client may not see them. keeps I12
func (t *Target) overrideDefaults(effective map[string]string) {
	unknown := len(effective) == 0
	for key, stricter := range inheritedConfigs {
		if _, set := t.configs[key]; set {
			continue
		}
		option, _ := config.Lookup(config.Topic(), key)
		value, described := effective[key]
		if unknown || (described && stricter(value, option.Default)) {
			t.configs[key], effective[key] = option.Default, option.Default
		}
	}
}
