package cli_test

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/record/partitioner"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestGroupConfig(t *testing.T) {
	u, _ := newUser(t)
	u.run("group config w", 0, "share.delivery.backoff.ms 0 default\nshare.delivery.count.limit 5 default")
	u.run("group config w share.delivery.backoff.ms=5s --dry-run", 0, "Nothing was changed")
	u.run("group config w share.delivery.backoff.ms", 0, "backoff.ms 0 default")
	u.run("group config w share.delivery.backoff.ms=5s share.auto.offset.reset=earliest", 0, "earliest group...5000 (5s) group")
	u.run("group config w --reset share.delivery.backoff.ms", 0, "backoff.ms 0 default")
	u.run("group config w share.delivery.count.limit=99", 1, "must be")
	u.run("group config w share.delivery.backof.ms=1", command.ExitUsage, "did you mean share.delivery.backoff.ms?")
	u.run("group config share.delivery.backoff.ms=1", command.ExitUsage, "expected a group")

	u.run("group config w share.delivery.backoff.ms=10m", 0, "") // above the default of the maximum
	u.run("group config w share.delivery.backoff.max.ms=1m", 1, "max.ms (60000) must be at least share.delivery.backoff.ms (600000)")
	u.run("group config w share.delivery.backoff.max.ms=10m", 0, "")
	u.run("group config w share.delivery.backoff.ms=11m", 1, "must be at least")
}

func TestGroupConfigWarnsOfADeadLetterTopicThatCannotWork(t *testing.T) {
	u, address := newUser(t, quiretest.WithTopic("dlq.closed", 1))
	const name, allow = "group config w errors.deadletterqueue.topic.name=", " -c errors.deadletterqueue.group.enable=true"
	u.run("topic create dlq.open letters"+allow, 0, "")
	u.run(name+"dlq.open", 0, "Warning: ...below share.version 2")

	features := user{T: t, flags: "--bootstrap-server " + address + " upgrade --feature share.version=2"}
	features.run("kafka-features", 0, "")
	u.run(name+"dlq.missing", 0, "Warning: ...does not exist...create the topic with errors.deadletterqueue.group.enable=true")
	u.run(name+"dlq.closed --dry-run", 0, "Warning: ...set errors.deadletterqueue.group.enable=true on the topic")
	u.run(name+"letters", 0, "Warning: ...prefix: dlq.")
	quiet := func(line string) {
		t.Helper()
		var stderr strings.Builder
		if code := cli.Main(strings.Fields("quire "+line+" "+u.flags), nil, io.Discard, &stderr); code != 0 || stderr.Len() > 0 {
			t.Errorf("%s: code %d, and %q", line, code, stderr.String())
		}
	}
	quiet(name + "dlq.open")
	quiet(name)
	u.run("cluster config errors.deadletterqueue.auto.create.topics.enable=true", 0, "")
	quiet(name + "dlq.missing")
}

func TestRedrive(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("jobs", 1), quiretest.WithTopic("dlq.jobs", 1))
	const job = `{"key":"k%d","value":"v%[1]d","headers":[{"key":"trace","value":"t%[1]d"}]}`
	const letter = `{"key":"k%d","value":"v%[1]d",` +
		`"headers":[{"key":"trace","value":"t%[1]d"},{"key":"__dlq.errors.offset","value":"%[1]d"}]}`
	const origin = " -H __dlq.errors.topic=jobs -H __dlq.errors.partition=0 -H __dlq.errors.group=w"
	for n := range 2 {
		u.pipe(fmt.Sprintf(job, n), "produce jobs --json", 0, "")
		u.pipe(fmt.Sprintf(letter, n), "produce dlq.jobs --json"+origin, 0, "")
	}
	u.run("group reset --group audit --topic jobs --to-latest --yes", 0, "")
	u.run("topic trim jobs --before 1 --yes", 0, "")
	u.run("group redrive audit", 1, "has no dead-letter topic")
	u.run("group config w errors.deadletterqueue.topic.name=dlq.jobs", 0, "")
	u.run("group redrive w", 1,
		"1 record from dlq.jobs back to jobs...gone for 1 dead letter: jobs-0 at offset 0...again: audit...add --yes")

	u.run("topic config jobs max.message.bytes=20", 0, "")
	u.run("group redrive w --copies --yes", 1, "Sent 0 records back...did not send 2 dead letters...too large...--skip")
	u.run("topic config jobs --reset max.message.bytes", 0, "")
	u.run("group redrive w --copies --yes", 0, "Sent 2 records back.")
	u.prints("consume jobs --from 2 --show key,value,headers", "k0\tv0\ttrace=t0\nk1\tv1\ttrace=t1\n")
	u.run("group redrive w --yes", 0, "no dead letters in dlq.jobs that have not been sent back")

	u.pipe(fmt.Sprintf(letter, 0), "produce dlq.jobs --json"+origin, 0, "")
	u.run("topic delete jobs --yes", 0, "")
	u.run("topic create jobs", 0, "")
	u.pipe("another job", "produce jobs", 0, "")
	u.run("group redrive w --dry-run --json", 0, `"records": {},..."gone": 1`)
	u.run("group redrive w --yes", 0, "A later run can still send 1 dead letter")
	u.run("group redrive w --yes --skip", 0, "gone for 1 dead letter")
	u.run("group redrive w --yes", 0, "no dead letters")
}

// giveUp writes the dead letters of some offsets of jobs-0, as a broker does without copies.
func (u user) giveUp(offsets ...int) {
	const letter = `{"value":null,"headers":[{"key":"__dlq.errors.offset","value":"%d"}]}`
	const origin = " -H __dlq.errors.topic=jobs -H __dlq.errors.partition=0 -H __dlq.errors.group=w"
	for _, offset := range offsets {
		u.pipe(fmt.Sprintf(letter, offset), "produce dlq --json"+origin, 0, "")
	}
}

const redriveAll = "group redrive w --dead-letter-topic dlq --yes"

func TestRedriveChangesNothingThatHappenedLater(t *testing.T) {
	u, address := newUser(t, quiretest.WithTopic("jobs", 1, "cleanup.policy=compact"), quiretest.WithTopic("dlq", 1))
	till := must.Get(kgo.NewClient(kgo.SeedBrokers(address), kgo.TransactionalID("till"), kgo.DefaultProduceTopic("jobs")))
	defer till.Close()
	begin := func(records ...*kgo.Record) {
		must.Succeed(t, till.BeginTransaction(), till.ProduceSync(t.Context(), records...).FirstErr())
	}
	end := func(how kgo.TransactionEndTry, last string) {
		must.Succeed(t, till.EndTransaction(t.Context(), how))
		u.pipe(last+":-", "produce jobs -K :", 0, "")
		ended := func() bool { return strings.Contains(u.run("consume jobs --show key", 0, ""), last) }
		must.Eventually(t, "the transaction has ended", ended)
	}
	u.pipe("deleted:1\nkept:1\nopen:1\n", "produce jobs -K :", 0, "")
	u.run("produce jobs --tombstone --key deleted", 0, "")
	begin(kgo.KeyStringRecord("kept", "aborted"))
	end(kgo.TryAbort, "first")
	begin(kgo.KeyStringRecord("open", "2"), kgo.KeyStringRecord("new", "1")) // at the offsets 7 and 8
	u.giveUp(0, 1, 2, 4, 8)
	u.run(redriveAll, 1, "Sent 1 record back...compacted topic: jobs-0 at offset 0...aborted: jobs-0 at offset 4"+
		"...did not send 2 dead letters...open transaction: jobs-0 at offset 2, jobs-0 at offset 8")
	end(kgo.TryCommit, "second")
	u.run(redriveAll, 0, "Sent 1 record back.\nLeft out 1 dead letter whose key has a later record")
	u.prints("consume jobs --from 7 --show key,value", "open\t2\nnew\t1\nkept\t1\nsecond\t-\nnew\t1\n")
	u.run(redriveAll, 0, "no dead letters")
}

func TestRedriveLooksForLaterRecordsInEveryPartition(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("jobs", 1, "cleanup.policy=compact"), quiretest.WithTopic("dlq", 1))
	const partitions = 20
	write := func(key string, partition int, age time.Duration) {
		line := fmt.Sprintf(`{"key":%q,"value":"v","timestamp":%d}`, key, time.Now().Add(-age).UnixMilli())
		u.pipe(line, fmt.Sprint("produce jobs --json --partition ", partition), 0, "")
	}
	// No partitioner puts one of these keys into partition 0 or 7 of the 20, apart from home.
	var keys []string
	home := ""
	for n := 0; len(keys) < 4 || home == ""; n++ {
		key := fmt.Append(nil, "k", n)
		isNear := func(p *partitioner.Partitioner) bool {
			return slices.Contains([]int{0, 7}, p.Partition(key, partitions))
		}
		if partitioner.CRC32.Partition(key, partitions) == 0 {
			home = string(key)
		} else if !slices.ContainsFunc(partitioner.All, isNear) {
			keys = append(keys, string(key))
		}
	}
	alone, deleted, backdated, newest := keys[0], keys[1], keys[2], keys[3]
	for _, key := range []string{alone, deleted, backdated, newest, home} {
		write(key, 0, time.Hour)
	}
	u.run(fmt.Sprint("topic add-partitions jobs --yes --total ", partitions), 0, "")
	u.run("produce jobs --tombstone --partition 7 --key "+deleted, 0, "")
	write(backdated, partitioner.Murmur2.Partition([]byte(backdated), partitions), 2*time.Hour)
	write(newest, 7, 2*time.Hour)
	write(home, max(partitioner.Murmur2.Partition([]byte(home), partitions), 1), 2*time.Hour)
	u.giveUp(0, 1, 2, 3, 4)
	u.run(redriveAll, 0, "Sent 3 records back.\nLeft out 2 dead letters whose key has a later record")
	u.prints("consume jobs --partition 0 --from 5 --show key", alone+"\n"+newest+"\n"+home+"\n")
	u.run(redriveAll, 0, "no dead letters")
}

func TestRedrivesAtTheSameTimeSendEachDeadLetterOnce(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("jobs", 1), quiretest.WithTopic("dlq", 1))
	u.pipe("a\nb\n", "produce jobs", 0, "")
	u.giveUp(0, 1)
	var runs sync.WaitGroup
	for range 4 {
		runs.Go(func() { u.run(redriveAll, 0, "") })
	}
	runs.Wait()
	u.prints("consume jobs", "a\nb\na\nb\n")
	u.run("group reset w.redrive --all-topics --to-earliest --yes", 0, "")
	u.run(redriveAll, 0, "Sent 2 records back.")
}

func TestRedriveTakesALongerSessionIfItMust(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("jobs", 1), quiretest.WithTopic("dlq", 1),
		quiretest.With("group.min.session.timeout.ms", "10000"))
	u.pipe("a", "produce jobs", 0, "")
	u.giveUp(0)
	u.run(redriveAll, 0, "Sent 1 record back.")
}

func TestRedriveSendsAJobThatIsDueLater(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("jobs", 1, "message.timestamp.after.max.ms=172800000"), quiretest.WithTopic("dlq", 1))
	u.pipe(fmt.Sprintf(`{"timestamp":%d,"value":"remind"}`, time.Now().Add(24*time.Hour).UnixMilli()), "produce jobs --json", 0, "")
	u.giveUp(0, 0)
	u.run("topic config jobs message.timestamp.after.max.ms=1h", 0, "")
	u.run(redriveAll, 0, "gone for 1 dead letter...Sent 0 records")
	u.run("topic config jobs message.timestamp.after.max.ms=2d", 0, "")
	u.run(redriveAll, 0, "Sent 1 record")
}

func TestRedriveHoldsWhatMayBeCompactedIfItCannotTell(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.root.run("topic create jobs dlq", 0, "")
	s.root.run("kafka-acls --add --deny-principal User:eve --operation DescribeConfigs --topic jobs", 0, "")
	s.root.pipe("a:1\na:2\n", "produce jobs -K :", 0, "")
	s.root.giveUp(0, 1)
	s.eve.run(redriveAll, 1, "Sent 1 record back...DescribeConfigs: jobs-0 at offset 0")
	s.root.run(redriveAll, 0, "Sent 1 record back")
}

func TestClientList(t *testing.T) {
	u, address := newUser(t, quiretest.WithTopic("t", 1))
	as := func(id string) string {
		return " --command-config " + clitest.File(t, "client.properties", "client.id="+id)
	}
	u.pipe("v", "produce t"+as(`small\u001b[2J`), 0, "")
	u.pipe(fmt.Sprintf("%100000d", 1), "produce t"+as("it's large"), 0, "")
	u.run("consume t --group billing --count 1"+as("reader"), 0, "")
	u.run("client list --sort produce", 0,
		"LAST-ERROR\nit's large ANONYMOUS 127.0.0.1 quire-tools..."+`small\x1b[2J...quota set --client-id 'it'\''s large' --produce SIZE`)
	u.run("client list --group billing", 0, "LAST-ERROR\nreader ... t billing ...In all, 1 client:")
	u.run("topic describe t", 0, "Clients write ...WRITES READS...it's large")

	u.run("quota set --client-id slow --produce 1KiB", 0, "")
	u.pipe(fmt.Sprintf("%11000d", 1), "produce t"+as("slow"), 0, "")
	u.run("client list --sort throttle --limit 1 --json", 0, `"clientId": "slow"`)
	u.run("topic config t max.message.bytes=2000", 0, "")
	refused := must.Get(kgo.NewClient(kgo.SeedBrokers(address), kgo.ClientID("refused"), kgo.ProducerBatchCompression(kgo.NoCompression())))
	defer refused.Close()
	if refused.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 3000)}).FirstErr() == nil {
		t.Error("a record that is too large was written")
	}
	u.run("client list --search too_large", 0, "LAST-ERROR\nrefused ...MESSAGE_TOO_LARGE (Produce, ")
	u.run("client list --sort size", command.ExitUsage, "expected one of")
}
