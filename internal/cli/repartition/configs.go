package repartition

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/storage"
)

// holds are the configs under which a topic takes every record and keeps it as it is. keeps I4
func (j *job) holds() map[string]string {
	unlimited := strconv.FormatInt(math.MaxInt64, 10)
	holds := map[string]string{
		"cleanup.policy":                  "delete",
		"retention.ms":                    "-1",
		"retention.bytes":                 "-1",
		"retention.exact":                 "false",
		"max.message.bytes":               strconv.Itoa(batchBytesMax),
		"message.timestamp.type":          "CreateTime",
		"message.timestamp.before.max.ms": unlimited,
		"message.timestamp.after.max.ms":  unlimited,
	}
	if _, known := j.sourceConfigs["message.timestamp.after.max.ms"]; !known { // before Kafka 3.6
		holds["message.timestamp.difference.max.ms"] = unlimited
	}
	maps.DeleteFunc(holds, func(key, _ string) bool {
		_, known := j.sourceConfigs[key]
		return !known
	})
	return holds
}

// finalConfigs are the source's own configs, without those that name its replicas, overridden by the user's.
func (j *job) finalConfigs() map[string]string {
	configs := maps.Clone(j.sourceOwn)
	maps.DeleteFunc(configs, func(key, _ string) bool { return strings.HasSuffix(key, ".throttled.replicas") })
	maps.Copy(configs, j.Configs)
	return configs
}

func (j *job) heldConfigs() map[string]string {
	configs := j.finalConfigs()
	maps.DeleteFunc(configs, func(key, _ string) bool { return strings.HasPrefix(key, "retention.") })
	// The target's subjects may not exist yet, and old records may have no schema.
	for _, key := range slices.Concat(config.ValidationKeys, config.DataValidationKeys) {
		delete(configs, key)
	}
	maps.Copy(configs, j.holds())
	if spanMs := j.exactSpanMs(); spanMs > 0 {
		configs["segment.ms"] = strconv.FormatInt(min(spanMs, j.finalNumber("segment.ms")), 10)
	}
	return configs
}

// finalValue is what a config of the target will be after the finish.
func (j *job) finalValue(key string) string { return cmp.Or(j.Configs[key], j.sourceConfigs[key]) }

// exactSpanMs bounds the range of timestamps in a batch or segment if the target is to have retention.exact. Otherwise it is 0. Exact
// retention deletes whole segments, so each may span at most one of its steps. keeps I8
func (j *job) exactSpanMs() int64 {
	c := storage.Config{
		RetentionExact: strings.EqualFold(j.finalValue(storage.ExactKey), "true"),
		Delete:         strings.Contains(j.finalValue("cleanup.policy"), "delete"),
		RetentionMs:    j.finalNumber("retention.ms"),
	}
	if !c.Exact() {
		return 0
	}
	return c.ExactStepMs() / 2
}

func (j *job) progressConfigs() map[string]string {
	configs := j.holds()
	configs["segment.bytes"] = strconv.Itoa(128 << 20)
	if value, ok := j.sourceOwn["min.insync.replicas"]; ok {
		configs["min.insync.replicas"] = value
	}
	return configs
}

// number returns a config of the source, or no limit if it has none.
func (j *job) number(key string) int64 { return parseLimit(j.sourceConfigs[key]) }

func (j *job) finalNumber(key string) int64 { return parseLimit(j.finalValue(key)) }

func parseLimit(value string) int64 {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil {
		return math.MaxInt64
	}
	return n
}

// checkHeld refuses a target that has lost its holds, or records. keeps I4
func (j *job) checkHeld(ctx context.Context) error {
	starts, err := j.offsets(ctx, j.target, client.LogStart)
	if err != nil {
		return err
	} else if slices.Max(starts) > 0 {
		return j.hopeless("records of topic %s were deleted", j.Target)
	}
	configs, _, err := j.configs(ctx, j.Target)
	j.targetConfigs = configs
	holds := j.holds()
	for _, key := range slices.Sorted(maps.Keys(holds)) {
		if err == nil && configs[key] != holds[key] {
			err = fmt.Errorf("topic %s must have %s=%s until the copy is finished, and has %q: set it again with quire topic config", j.Target, key, holds[key], configs[key])
		}
	}
	return err
}

// release replaces the target's holds with configs, or only lets the cluster check them.
func (j *job) release(ctx context.Context, configs map[string]string, onlyCheck bool) error {
	var changes []kadm.AlterConfig
	for key, value := range configs {
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: &value})
	}
	for _, key := range append(slices.Collect(maps.Keys(j.holds())), "segment.ms") {
		if _, set := configs[key]; !set {
			changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key})
		}
	}
	alter := j.admin.AlterTopicConfigs
	if onlyCheck {
		alter = j.admin.ValidateAlterTopicConfigs
	}
	return j.retry(ctx, "setting the configs of topic "+j.Target, func(ctx context.Context) error {
		all, err := alter(ctx, changes, j.Target)
		if err != nil {
			return err
		}
		r, err := all.On(j.Target, nil)
		return cmp.Or(err, withMessage(r.Err, r.ErrMessage))
	})
}

// validationWarnings say which subjects the target needs once it has its final configs.
func (j *job) validationWarnings() (warnings []string) {
	for _, key := range config.ValidationKeys {
		if strings.EqualFold(j.finalValue(key), "true") {
			warnings = append(warnings, fmt.Sprintf("After the finish, %s has %s=true. If subjects are named after the topic, register "+
				"the schemas under those of %[1]s before you start producers or use --copy-late.", j.Target, key))
		}
	}
	return warnings
}
