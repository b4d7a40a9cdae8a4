package config

import (
	"fmt"
	"slices"
)

// holdGroupsMax bounds retention.hold.groups, since each leader asks for each group's offsets.
const holdGroupsMax = 32

func holdGroups(key string, items []string) string {
	switch {
	case len(items) > holdGroupsMax:
		return fmt.Sprintf("%s names %d groups; the limit is %d.", key, len(items), holdGroupsMax)
	case slices.Contains(items, ""):
		return key + " has an empty group name."
	}
	return noneTwice(key, items)
}

// checkRetention refuses a retention.exact or a retention hold that cannot keep its promise.
func checkRetention(value func(key string) Value) error {
	exact, groups := value("retention.exact"), value("retention.hold.groups")
	deletes := slices.Contains(value("cleanup.policy").Items(), "delete")
	conflict := func(v Value, format string, args ...any) error {
		return &InvalidError{Key: v.Option.Key, Value: v.Text, Message: fmt.Sprintf(format, args...)}
	}
	if exact.Bool() && exact.Source == DynamicTopic && !deletes {
		return conflict(exact, "retention.exact=true needs a cleanup.policy that includes delete, such as compact,delete.")
	}
	if len(groups.Items()) == 0 {
		return nil
	}
	ms, bytes := value("retention.ms").Int64(), value("retention.bytes").Int64()
	maxMs, maxBytes := value("retention.hold.max.ms").Int64(), value("retention.hold.max.bytes").Int64()
	switch {
	case exact.Bool():
		return conflict(groups, "retention.hold.groups keeps expired records, and retention.exact=true forbids that. Remove the groups, or set retention.exact=false on the topic.")
	case !deletes:
		return conflict(groups, "retention.hold.groups needs a cleanup.policy that includes delete. It does not hold back compaction.")
	case maxMs < 0 && maxBytes < 0:
		return conflict(groups, "retention.hold.groups needs a cap, so that a group that never returns cannot fill the disk. Set retention.hold.max.ms or retention.hold.max.bytes.")
	case bytes < 0 && 0 <= maxMs && maxMs <= ms:
		return conflict(groups, "retention.hold.max.ms=%d would hold nothing. It is the age up to which records are held, so set it above retention.ms=%d.", maxMs, ms)
	case ms < 0 && 0 <= maxBytes && maxBytes <= bytes:
		return conflict(groups, "retention.hold.max.bytes=%d would hold nothing. It is the partition size up to which records are held, so set it above retention.bytes=%d.", maxBytes, bytes)
	}
	return nil
}
