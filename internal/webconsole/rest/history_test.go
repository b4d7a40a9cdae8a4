package rest

import "testing"

func TestHistoryKeepsTheNewestSamples(t *testing.T) {
	var h trafficHistory
	for at := range int64(100) {
		h.add(trafficSample{At: at})
	}
	if got := h.list(); len(got) != samplesMax || got[0].At != 100-samplesMax || got[samplesMax-1].At != 99 {
		t.Errorf("the history is %v", got)
	}
}
