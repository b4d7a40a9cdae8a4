package copying

import (
	"strconv"
)

// durabilityConfigs returns the configs that a copy needs to be as durable as its source, as far as its replicas allow. Both have the
// effective configs. A failover cannot ask the source, so a copy has these configs before it is opened. keeps I19
func durabilityConfigs(source, copied map[string]string, replicas int) map[string]string {
	needed := map[string]string{}
	numbers := func(key string) (ofSource, ofCopy int64, known bool) {
		ofSource, sourceErr := strconv.ParseInt(source[key], 10, 64)
		ofCopy, copyErr := strconv.ParseInt(copied[key], 10, 64)
		return ofSource, ofCopy, sourceErr == nil && copyErr == nil
	}
	for _, key := range []string{"flush.messages", "flush.ms"} {
		if ofSource, ofCopy, known := numbers(key); known && ofSource < ofCopy {
			needed[key] = source[key]
		}
	}
	const minISR, unclean = "min.insync.replicas", "unclean.leader.election.enable"
	if ofSource, ofCopy, known := numbers(minISR); known && min(ofSource, int64(replicas)) > ofCopy {
		needed[minISR] = strconv.FormatInt(min(ofSource, int64(replicas)), 10)
	}
	if source[unclean] == "false" && copied[unclean] == "true" {
		needed[unclean] = "false"
	}
	return needed
}
