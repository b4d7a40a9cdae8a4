package rest

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/admin"
)

func TestHistoryKeepsTheNewestSamples(t *testing.T) {
	var h trafficHistory
	for at := range int64(100) {
		h.add(trafficSample{At: at})
	}
	if got := h.list(); len(got) != samplesMax || got[0].At != 100-samplesMax || got[samplesMax-1].At != 99 {
		t.Errorf("the history is %v", got)
	}
}

func TestLagIsSampledWhileTheConsoleIsInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h lagHistory
		after := func(span time.Duration, complete bool) []lagPoint {
			for range span / sampleInterval {
				time.Sleep(sampleInterval)
				h.sample(func(int, string) ([]admin.GroupLag, bool) {
					lag := admin.GroupLag{Group: "g", Topic: "t", Unread: admin.Unread{Records: 2}}
					return []admin.GroupLag{lag, lag, {Group: "g", Topic: "hidden", Unread: lag.Unread}}, complete
				})
			}
			return h.of("g", []string{"t"})
		}
		if got := after(time.Minute, true); got != nil {
			t.Errorf("before any request: %v", got)
		}
		h.want()
		if got := after(time.Minute, false); got != nil {
			t.Errorf("from incomplete measurements: %v", got)
		}
		if got := after(10*time.Minute, true); len(got) != samplesMax || got[samplesMax-1] != (lagPoint{Records: 4}) {
			t.Errorf("in use: %v", got)
		}
		if got := after(samplingLasts, true); got != nil {
			t.Errorf("long after the last request: %v", got)
		}
	})
}
