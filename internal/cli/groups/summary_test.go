package groups

import (
	"strings"
	"testing"
)

func TestDescribeShowsTheInstanceIDsOfStaticMembers(t *testing.T) {
	dynamic := memberSummary{ID: "m1", Client: "c", Host: "h", text: "t:0"}
	static := memberSummary{ID: "m2", Instance: new("pod-7"), Client: "c", Host: "h", text: "t:1"}
	for want, members := range map[string][]memberSummary{
		"MEMBER CLIENT-ID HOST PARTITIONS m1 c h t:0":                                {dynamic},
		"MEMBER INSTANCE-ID CLIENT-ID HOST PARTITIONS m1 - c h t:0 m2 pod-7 c h t:1": {dynamic, static},
	} {
		var out strings.Builder
		(&groupSummary{Members: members}).write(&out)
		if !strings.HasSuffix(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("got\n%s\nwant %s", &out, want)
		}
	}
}

func TestSummaryExplainsANegativeLag(t *testing.T) {
	for lag, explained := range map[int64]bool{-490: true, 0: false, 3: false} {
		var out strings.Builder
		s := groupSummary{Partitions: []partitionSummary{{Topic: "orders"}, {Topic: "orders", Partition: 1, Lag: &lag}}}
		s.write(&out)
		if strings.Contains(out.String(), "beyond the log's end") != explained {
			t.Errorf("a lag of %d:\n%s", lag, out.String())
		}
	}
}
