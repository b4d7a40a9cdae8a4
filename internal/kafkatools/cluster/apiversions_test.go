package cluster

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestUsableAPIs(t *testing.T) {
	var served []kmsg.ApiVersionsResponseApiKey
	for _, k := range []clientAPI{{1, 0, 3, ""}, {0, 0, 99, ""}, {3, 14, 15, ""}, {8, 2, 2, ""}, {999, 1, 2, ""}} {
		served = append(served, kmsg.ApiVersionsResponseApiKey{ApiKey: k.key, MinVersion: k.min, MaxVersion: k.max})
	}
	lines := usableAPIs(served)
	want := []string{"Produce(0): 0 to 99 [usable: 13]", "Fetch(1): 0 to 3 [unusable: node too old]", "ListOffsets(2): UNSUPPORTED",
		"Metadata(3): 14 to 15 [unusable: node too new]", "OffsetCommit(8): 2 [usable: 2]", "OffsetFetch(9): UNSUPPORTED"}
	if diff := cmp.Diff(want, lines[:len(want)]); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if last := lines[len(lines)-1]; last != "UNKNOWN(999): 1 to 2" {
		t.Errorf("the last line is %q", last)
	}
}
