package config

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/memory"
)

// beyondMemory warns of settings that permit more than the memory limit does.
func beyondMemory(static map[string]string, budget *memory.Budget) (warnings []string) {
	check := func(key, what string, most int64) {
		if bytes, err := strconv.ParseInt(strings.TrimSpace(static[key]), 10, 64); err == nil && bytes > most {
			warnings = append(warnings, fmt.Sprintf("%s: a %s above %d bytes gets MESSAGE_TOO_LARGE, because the memory limit here is "+
				"%d MiB (90%% of the memory of the cgroup or machine, or GOMEMLIMIT if that is less)", key, what, most, budget.Limit()>>20))
		}
	}
	check("message.max.bytes", "batch", budget.ClaimMax())
	check("socket.request.max.bytes", "Produce request", budget.RequestMax())
	return warnings
}
