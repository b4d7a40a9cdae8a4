package config

import (
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/base/memory"
)

func TestASettingBeyondTheMemoryLimitGetsAWarning(t *testing.T) {
	static := map[string]string{"message.max.bytes": "100000000", "socket.request.max.bytes": "104857600"}
	for mib, want := range map[int64]int{115: 2, 230: 1, 460: 0} {
		got := beyondMemory(static, memory.NewBudget(mib<<20))
		if len(got) != want || (want > 0 && !strings.HasPrefix(got[0], "message.max.bytes: ")) {
			t.Errorf("in %d MiB: %q", mib, got)
		}
	}
}
