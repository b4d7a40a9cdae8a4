package controller

import "testing"

func TestSmallErasuresFitBesideFullTopics(t *testing.T) {
	for _, c := range []struct {
		all, ofTopic int
		fits         bool
	}{
		{erasureSharedBytes, erasureTopicBytesMax, true},
		{erasureSharedBytes, erasureTopicBytesMax + 1, false},
		{erasureSharedBytes + 1, erasureReservedBytes, true},
		{erasureSharedBytes + 1, erasureReservedBytes + 1, false},
		{erasureBytesMax + 1, 1, false},
	} {
		if err := checkErasureSize("t", c.all, c.ofTopic); (err == nil) != c.fits {
			t.Errorf("%d bytes of %d: %v", c.ofTopic, c.all, err)
		}
	}
}
