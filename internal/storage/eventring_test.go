package storage

import "testing"

func TestEventRing(t *testing.T) {
	var r EventRing
	for i := range eventsMax + 5 {
		r.Add(Event{Kind: "roll", Offset: Offset(i)})
	}
	last := r.Last(3, func(e *Event) bool { return e.Offset%2 == 0 })
	if len(last) != 3 || last[0].Offset != eventsMax+4 || last[2].Offset != eventsMax {
		t.Errorf("%v", last)
	}
	all := r.Last(1<<30, nil)
	if len(all) != eventsMax || all[len(all)-1].Offset != 5 {
		t.Errorf("%d events, the oldest at %d", len(all), all[len(all)-1].Offset)
	}
}
