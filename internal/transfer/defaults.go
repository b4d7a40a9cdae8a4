package transfer

import (
	"cmp"
	"strconv"

	"github.com/quire-log/quire/internal/config"
)

// inheritedConfigs are the topic configs that decide which records a topic keeps and accepts. A copy gets them even if the topic
// only inherits them from the source's brokers. So where a copy has none, the topic had Kafka's default.
// Each function reports whether the target's value is stricter than that default.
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

// Stricter reports whether a topic with the first Defining configs deletes or refuses records that one with the second would keep,
// as far as that depends on one key.
func Stricter(key string, configs, than map[string]string) bool {
	option, _ := config.Lookup(config.Topic(), key)
	stricter := inheritedConfigs[key]
	return stricter != nil && stricter(cmp.Or(configs[key], option.Default), cmp.Or(than[key], option.Default))
}

func differs(target, source string) bool { return target != source }

// lowerLimit reports whether the target's limit is lower than the source's, or either is invalid. A negative limit means no limit.
func lowerLimit(target, source string) bool {
	t, targetErr := strconv.ParseInt(target, 10, 64)
	s, sourceErr := strconv.ParseInt(source, 10, 64)
	if targetErr != nil || sourceErr != nil {
		return true
	}
	return t >= 0 && (s < 0 || t < s)
}

// OverrideDefaults sets a topic config to the source's value wherever the target's default would delete or refuse more records.
// effective has the configs that the topic would get, and is updated. It is empty if the client may not describe them.
func OverrideDefaults(configs, effective map[string]string) {
	unknown := len(effective) == 0
	for key, stricter := range inheritedConfigs {
		if _, set := configs[key]; set {
			continue
		}
		option, _ := config.Lookup(config.Topic(), key)
		value, described := effective[key]
		if unknown || (described && stricter(value, option.Default)) {
			configs[key] = option.Default
			effective[key] = option.Default
		}
	}
}
