package repartition

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// exceededLimits returns the retention configs with which the target would lose copied records as soon as it is finished.
func (j *job) exceededLimits() (keys []string) {
	if !strings.Contains(j.finalValue("cleanup.policy"), "delete") {
		return nil
	}
	if ms := j.finalNumber("retention.ms"); ms >= 0 && j.state.OldestMs > 0 && j.now().UnixMilli()-j.state.OldestMs > ms {
		keys = append(keys, "retention.ms")
	}
	largest := slices.Max(append(slices.Collect(maps.Values(j.state.Bytes)), 0))
	if bytes := j.finalNumber("retention.bytes"); bytes >= 0 && largest > bytes {
		keys = append(keys, "retention.bytes")
	}
	return keys
}

// chooseRetention returns the target's final configs. It fails if they would delete copied records, unless the user has chosen. keeps I11
func (j *job) chooseRetention() (map[string]string, error) {
	configs, exceeded := j.finalConfigs(), j.exceededLimits()
	if len(exceeded) > 0 && !j.KeepExpired && !j.DropExpired {
		return nil, fmt.Errorf("the copy is not finished, because %s would at once delete records of %s, read or not. "+
			"Add --keep-expired to turn that limit off, --drop-expired to let it delete them, or --config with a higher limit",
			j.describeLimits(exceeded), j.Target)
	}
	if j.KeepExpired {
		for _, key := range exceeded {
			configs[key] = "-1"
		}
	}
	return configs, nil
}

func (j *job) describeLimits(keys []string) string {
	var pairs []string
	for _, key := range keys {
		pairs = append(pairs, key+"="+j.finalValue(key))
	}
	return strings.Join(pairs, " and ")
}

// retentionWarnings say what the target's retention will do once it has its final configs.
func (j *job) retentionWarnings() (warnings []string) {
	if exceeded := j.exceededLimits(); len(exceeded) > 0 {
		format := "%s has records beyond its %s. The finish needs --keep-expired or --drop-expired."
		if j.KeepExpired {
			format = "%s gets -1 in place of %s. Set a limit again with quire topic config."
		} else if j.DropExpired {
			format = "%s has records beyond its %s. After the finish, retention deletes them, read or not."
		}
		warnings = append(warnings, fmt.Sprintf(format, j.Target, j.describeLimits(exceeded)))
	}
	if spanMs := j.exactSpanMs(); spanMs > 0 && parseLimit(j.targetConfigs["segment.ms"]) > spanMs {
		warnings = append(warnings, "The copy was not written for this retention.exact. Expired records cannot be read, "+
			"but their bytes can stay on disk until retention.ms has passed once more. "+
			"To keep the bound, start over, and give the first run the same --config.")
	}
	return warnings
}
