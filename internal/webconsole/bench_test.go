package webconsole_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/cputime"
	"github.com/quire-log/quire/quiretest"

	"github.com/quire-log/quire/internal/testing/must"
)

// BenchmarkLists has 1,000 topics of 10 partitions on disk, and 1,000 groups that each lag on one topic.
func BenchmarkLists(b *testing.B) {
	const topics, partitions, groupsPerPage = 1000, 10, 50
	n, c := start(b, quiretest.OnDisk(b.TempDir()), quiretest.With("offsets.topic.num.partitions", "50"))
	client, ids := kafka(b, n.Addr(), kgo.DisableIdempotentWrite()), ""
	var records []*kgo.Record
	for i := range topics {
		name := fmt.Sprint("name-", i)
		c.want(fmt.Sprintf(`POST /topics {"name":%q,"partitions":%d}`, name, partitions), 200, "")
		commit(b, client, name, name, partitions)
		for p := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: name, Partition: p, Value: []byte("value")})
		}
		if i < groupsPerPage {
			ids += "&id=" + name
		}
	}
	must.Succeed(b, client.ProduceSync(b.Context(), records...).FirstErr())
	for _, list := range []struct{ name, path, want string }{
		{"topics", "/topics?sort=bytes", `"total":1001`},
		{"groups", "/groups", `"total":1000`},
		{"lag", "/group-summaries?" + ids, `"lagRecords":10`},
		{"groups-of-topic", "/topics/name-7/groups", "name-7"},
		{"cluster", "/cluster", `"partitions":10050`},
		{"findings", "/findings", "findings"},
	} {
		b.Run(list.name, func(b *testing.B) {
			c.t = b
			c.want("GET "+list.path, 200, list.want)
			before := cputime.Used(b)
			for b.Loop() {
				c.want("GET "+list.path, 200, list.want)
			}
			b.ReportMetric((cputime.Used(b)-before).Seconds()*1000/float64(b.N), "cpu-ms/op")
		})
	}
}
