package admin

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/base/panics"
)

func TestAReportThatPanicsDoesSoOnTheGoroutineOfItsRequest(t *testing.T) {
	w := &DiskWait{patience: time.Hour, slots: make(chan struct{}, 1)}
	for range 2 { // the first gives its slot back
		err := panics.Contain(func() error {
			_, err := UnlessDiskHangs(w, func() []prometheus.Metric {
				return collectAll(func(chan<- prometheus.Metric) { panic("a bug in a report") })
			})
			return err
		})
		if err == nil || !strings.Contains(err.Error(), "a bug in a report") {
			t.Errorf("got %v", err)
		}
	}
}
