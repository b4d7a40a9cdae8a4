package topics

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	_ "github.com/quire-log/quire/internal/testing/guardtest" // watches the nodes of quiretest
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// deletionOfAll returns a run of kafka-delete-records with offset -1 for these partitions of topic t. The run returns its output.
func deletionOfAll(t *testing.T, c *quiretest.Cluster, partitions ...int) func() string {
	var entries []string
	for _, p := range partitions {
		entries = append(entries, fmt.Sprintf(`{"topic": "t", "partition": %d, "offset": -1}`, p))
	}
	file := filepath.Join(t.TempDir(), "offsets.json")
	must.Succeed(t, os.WriteFile(file, fmt.Appendf(nil, `{"partitions": [%s]}`, strings.Join(entries, ",")), 0o600))
	return func() string {
		var out strings.Builder
		args := []string{"--bootstrap-server", c.Addr(1), "--offset-json-file", file}
		DeleteRecords(command.Env{Stdout: &out, Stderr: io.Discard}, args)
		return out.String()
	}
}

func produceToFirstPartition(t *testing.T, c *quiretest.Cluster) {
	producer := must.Get(kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner())))
	defer producer.Close()
	must.Succeed(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
}

// One partition is refused. The other gets a record between its deletion and the retry.
func TestARepeatedDeletionKeepsNewRecords(t *testing.T) {
	var faults quiretest.Faults
	c := quiretest.StartCluster(t, 1, quiretest.WithFaults(&faults), quiretest.WithTopic("t", 2))
	produceToFirstPartition(t, c)
	faults.Inject(quiretest.Fault{API: kmsg.DeleteRecords, Topic: "t", Partition: new(1), Times: 1, Err: kerr.NotLeaderForPartition})
	faults.Inject(quiretest.Fault{API: kmsg.DeleteRecords, Times: 1, Delay: time.Hour, AfterHandling: true})

	deleteAll, output := deletionOfAll(t, c, 0, 1), make(chan string, 1)
	go func() { output <- deleteAll() }()
	admin := must.Get(client.NewAdmin(client.Unobserved, client.Properties{"bootstrap.servers": c.Addr(1)}, "test"))
	defer admin.Close()
	must.Eventually(t, "the first record is deleted", func() bool {
		return must.Get(admin.Bounds(t.Context(), []client.TopicPartition{{Topic: "t"}}, client.LogStart, nil))[0] == 1
	})
	produceToFirstPartition(t, c)
	faults.Clear()

	const want = "partition: t-0\tlow_watermark: 1\npartition: t-1\tlow_watermark: 0\n"
	if got := <-output; !strings.HasSuffix(got, want) {
		t.Errorf("the output is\n%swant\n%s", got, want)
	}
}

func TestAnUnknownPartitionFailsAlone(t *testing.T) {
	c := quiretest.StartCluster(t, 1, quiretest.WithTopic("t", 1))
	produceToFirstPartition(t, c)
	const want = "partition: t-0\tlow_watermark: 1\npartition: t-7\terror: org.apache.kafka.common.errors.TimeoutException"
	if got := deletionOfAll(t, c, 0, 7)(); !strings.Contains(got, want) {
		t.Errorf("the output is\n%swant\n%s", got, want)
	}
}
