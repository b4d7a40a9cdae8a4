package findings

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/storage/logdir"
)

func TestForeignGrowthBlamesNoTopic(t *testing.T) {
	for _, foreign := range []bool{false, true} {
		d := Disk{DiskState: logdir.DiskState{Filling: true, FullIn: time.Hour, Foreign: foreign}, Fastest: []logdir.TopicGrowth{{Topic: "orders"}}}
		got := fmt.Sprint(d.Check())
		if strings.Contains(got, "not Quire's") != foreign || strings.Contains(got, "orders") == foreign || strings.Contains(got, "retention") == foreign {
			t.Errorf("foreign %v: %s", foreign, got)
		}
	}
}
