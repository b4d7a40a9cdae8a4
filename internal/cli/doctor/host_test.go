package doctor

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/command"
)

func TestADiskThatHangsIsAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		d := &doctor{env: command.Env{Stdout: &out}, timeout: time.Second}
		d.syncTime("/data", func(string) ([]time.Duration, error) {
			<-t.Context().Done()
			return nil, t.Context().Err()
		})
		if d.problems != 1 || !strings.Contains(out.String(), "/data is stalled") {
			t.Errorf("%d problems:\n%s", d.problems, &out)
		}
	})
}
