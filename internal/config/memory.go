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
			warnings = append(warnings, fmt.Sprintf("%s: with the memory limit here, %d MiB, a %s above %d bytes gets MESSAGE_TOO_LARGE",
				key, budget.Limit()>>20, what, most))
		}
	}
	check("message.max.bytes", "batch", budget.ClaimMax())
	check("socket.request.max.bytes", "Produce request", budget.RequestMax())
	return warnings
}
