package erase

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/internal/wire/peer"
	"github.com/quire-log/quire/quiretest"
)

// A site is a cluster with its files under one directory.
type site struct {
	*testing.T
	*quiretest.Cluster
	dir string
	ctx context.Context
}

func newSite(t *testing.T, nodes int, options ...quiretest.Option) *site {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	s := &site{T: t, dir: t.TempDir(), ctx: ctx}
	storagetest.Must(t, os.Mkdir(s.dir+"/store", 0o755))
	s.Cluster = quiretest.StartCluster(t, nodes, append(options, quiretest.OnDisk(s.dir+"/nodes"),
		quiretest.With("remote.log.storage.system.enable", "true"), quiretest.With("remote.log.storage.url", "file://"+s.dir+"/store"),
		quiretest.With("remote.log.manager.task.interval.ms", "50"), quiretest.With("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
		quiretest.With("log.retention.check.interval.ms", "50"), quiretest.With("log.initial.task.delay.ms", "0"), quiretest.With("disk.reserve.bytes", "0"),
		quiretest.With("log.index.size.max.bytes", "4096"), quiretest.With("transaction.state.log.num.partitions", "1"), quiretest.With("offsets.topic.num.partitions", "1"))...)
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	t.Setenv("QUIRE_BOOTSTRAP_SERVER", strings.Join(s.Addrs(), ","))
	return s
}

func (s *site) connect(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(s.Addrs()...), kgo.MetadataMinAge(20*time.Millisecond), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	storagetest.Must(s, err)
	s.Cleanup(cl.Close)
	return cl
}

func (s *site) run(line, stdin string, wantCode int, want ...string) string {
	s.Helper()
	var out strings.Builder
	code := Run(command.Env{Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &out, Terminal: strings.HasPrefix(stdin, "y\n")}, strings.Fields(line))
	for _, words := range want {
		if code != wantCode || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), words) {
			s.Fatalf("%s: code %d and\n%s\nwant %d and %q", line, code, &out, wantCode, words)
		}
	}
	if strings.Contains(out.String(), "alice") {
		s.Fatalf("%s prints a key:\n%s", line, &out)
	}
	return out.String()
}

// filesWith searches every byte below a directory of the site.
func (s *site) filesWith(dir, text string) (names []string) {
	storagetest.Must(s, filepath.WalkDir(filepath.Join(s.dir, dir), func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			var content []byte
			if content, err = os.ReadFile(name); bytes.Contains(content, []byte(text)) {
				names = append(names, name)
			}
		}
		if os.IsNotExist(err) {
			return nil
		}
		return err
	}))
	return names
}

// consume returns PARTITION/OFFSET:KEY of the committed records, once each partition has given one with the key "end".
func (s *site) consume(topic string, partitions int) map[string]bool {
	got, cl := map[string]bool{}, s.connect(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for ; partitions > 0; storagetest.Must(s, s.ctx.Err()) {
		for _, r := range cl.PollFetches(s.ctx).Records() {
			if got[fmt.Sprintf("%d/%d:%s", r.Partition, r.Offset, r.Key)] = true; string(r.Key) == "end" {
				partitions--
			}
		}
	}
	return got
}

func TestEraseWithANodeStopped(t *testing.T) {
	s := newSite(t, 3, quiretest.WithTopic("t", 2, "remote.storage.enable=true", "local.retention.bytes=1", "segment.bytes=1048576"))
	cl, want := s.connect(), map[string]bool{}
	put := func(cl *kgo.Client, partition int32, key string) {
		r := &kgo.Record{Topic: "t", Partition: partition, Key: []byte(key), Value: fmt.Appendf(nil, "%100000s", "value of "+key)}
		storagetest.Must(t, cl.ProduceSync(s.ctx, r).FirstErr())
		if key != "alice" {
			want[fmt.Sprintf("%d/%d:%s", partition, r.Offset, key)] = true
		}
	}
	for i := range 48 {
		put(cl, int32(i%2), []string{"alice", "bob", "carol"}[i%3])
	}
	must.Eventually(t, "segments are only remote", func() bool {
		starts, err := kadm.NewClient(cl).ListLocalLogStartOffsets(s.ctx, "t")
		return err == nil && starts["t"][0].Offset == 20 && starts["t"][1].Offset == 20
	})
	open := s.connect(kgo.TransactionalID("open"), kgo.TransactionTimeout(5*time.Minute))
	storagetest.Must(t, open.BeginTransaction())
	put(open, 0, "alice")
	put(open, 0, "dave")
	if len(s.filesWith("store", "value of alice")) == 0 {
		t.Fatal("the store has nothing to erase")
	}

	s.Stop(3)
	s.run("--topic t --key alice", "", 1, "has 17 records", "--yes")
	s.run("--topic t --key alice --yes", "", 1,
		"Broker 3 cannot be checked: it is down", "0 1 replica 0 erased", "remote store 0 erased", "Not finished", "Snapshots of disks")
	s.run("status", "", 1, "it is down")
	if len(s.filesWith("nodes", "value of alice")) == 0 {
		t.Fatal("the stopped node has nothing to erase")
	}
	s.Restart(3)
	if names := s.filesWith("", "alice"); len(names) > 0 {
		t.Fatalf("the key or its values are in %v", names)
	}
	s.run("status --topic t", "", 0, "1 3 replica 0 erased", "No copy is left")

	put(open, 0, "erin")
	storagetest.Must(t, open.EndTransaction(s.ctx, kgo.TryCommit))
	later := &kgo.Record{Topic: "t", Partition: 1, Key: []byte("alice")}
	storagetest.Must(t, cl.ProduceSync(s.ctx, later).FirstErr())
	want[fmt.Sprintf("1/%d:alice", later.Offset)] = true
	put(cl, 0, "end")
	put(cl, 1, "end")
	if got := s.consume("t", 2); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("the topic has\n%v, want\n%v", got, want)
	}
	s.run("status --json", "", 0, `"erased": true`)
}

func TestRestoreLeavesErasedRecordsOut(t *testing.T) {
	s := newSite(t, 1, quiretest.WithTopic("t", 1))
	cl, dir := s.connect(), t.TempDir()
	files, err := backup.Open("file://" + dir)
	storagetest.Must(t, err)
	defer files.Close()
	pool := peer.NewPool(&peer.Dialer{})
	defer pool.Close()
	c := transfer.NewCluster(pool, s.Addrs())
	putAndBackUp := func(keys ...string) string {
		for _, key := range keys {
			storagetest.Must(t, cl.ProduceSync(s.ctx, &kgo.Record{Topic: "t", Key: []byte(key)}).FirstErr())
		}
		b, err := backup.Create(s.ctx, c, files, backup.CreateOptions{})
		storagetest.Must(t, err)
		return b.ID
	}
	restore := func(id, name, want string) {
		t.Helper()
		storagetest.Must(t, storagetest.ErrOf(kadm.NewClient(cl).DeleteTopics(s.ctx, name)))
		p, err := backup.NewPlan(s.ctx, c, files, backup.RestoreOptions{Backup: id, Topics: map[string]string{"t": name}})
		storagetest.Must(t, err)
		storagetest.Must(t, p.Run(s.ctx))
		if got := fmt.Sprint(slices.Sorted(maps.Keys(s.consume(name, 1)))); got != want {
			t.Fatalf("%s was restored with %s, want %s", name, got, want)
		}
	}
	older := putAndBackUp("alice", "bob", "end")
	s.run("--topic t --key alice --yes", "", 0, "No copy is left")
	newer := putAndBackUp("alice") // it shares the older one's data
	restore(newer, "u", "[0/1:bob 0/2:end 0/3:alice]")
	restore(older, "t", "[0/1:bob 0/2:end]")
	s.run("--topic t --key bob --yes", "", 0, "No copy is left") // from the restored topic, which has another id
	restore(older, "t", "[0/2:end]")
	s.run("status", "", 0, "An earlier topic t was deleted, and no broker has a copy", "do not scan the topic that has the name now")
	storagetest.Must(t, storagetest.ErrOf(kadm.NewClient(cl).DeleteTopics(s.ctx, "t")))
	s.run("status", "", 0, "Topic t was deleted, and no broker has a copy")
}

func TestOnlyDeleteAllowsErasing(t *testing.T) {
	audit := filepath.Join(t.TempDir(), "audit.log")
	s := newSite(t, 1, quiretest.WithTopic("mine", 1), quiretest.WithTopic("theirs", 1), quiretest.With("audit.log.file", audit),
		quiretest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), quiretest.With("allow.everyone.if.no.acl.found", "true"))
	admin := kadm.NewClient(s.connect())
	allow := func(topic string, ops ...kadm.ACLOperation) {
		b := kadm.NewACLs().Allow("User:ANONYMOUS").Topics(topic).Operations(ops...).ResourcePatternType(kadm.ACLPatternLiteral)
		storagetest.Must(t, storagetest.ErrOf(admin.CreateACLs(s.ctx, b)))
	}
	id := regexp.MustCompile(`Request (\w+) is stored`).FindStringSubmatch(s.run("--topic theirs --key alice --yes", "", 0, "No copy is left"))[1]
	allow("mine", kadm.OpDelete)
	allow("theirs", kadm.OpRead, kadm.OpWrite, kadm.OpAlterConfigs)
	s.run("--topic mine --key alice --yes --tombstone", "", 1, "tombstones need Write on topic mine, so nothing was erased")
	s.run("status", "", 0, "no erase request for the topics on which you have Delete")
	s.run("--topic mine --key alice --yes", "", 0, "No copy is left", "none was found before")
	s.run("--topic mine --key alice --yes --json", "", 0, `"found": 0`)
	s.run("--topic theirs --key alice --yes", "", 1, "needs Delete on topic theirs")
	s.run("status --topic theirs", "", 1, "you lack Delete")

	// Neither the right to change configs nor that to erase from another topic removes a request.
	results, err := admin.AlterBrokerConfigs(s.ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: metadata.ErasePrefix + id + ".0"}})
	if storagetest.Must(t, err); results[0].Err == nil {
		t.Error("a request was deleted as a broker config")
	}
	for _, topic := range []string{"mine", "theirs"} {
		results, err = admin.AlterTopicConfigs(s.ctx, []kadm.AlterConfig{{Name: metadata.ForgetErasePrefix + id, Value: new("true")}}, topic)
		if storagetest.Must(t, err); results[0].Err == nil {
			t.Errorf("the request was removed through topic %s", topic)
		}
	}
	configs, err := admin.DescribeBrokerConfigs(s.ctx)
	if storagetest.Must(t, err); slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool { return strings.Contains(c.MaybeValue(), "digests") }) {
		t.Error("DescribeConfigs shows the digests")
	}
	must.Eventually(t, "the audit log has the request", func() bool {
		text, _ := os.ReadFile(audit)
		return regexp.MustCompile(`"?change"?[ ,].*theirs.*quire.erase.` + id).Match(text)
	})
}

func TestCommands(t *testing.T) {
	s := newSite(t, 1, quiretest.WithTopic("plain", 1), quiretest.WithTopic("compacted", 2, "cleanup.policy=compact"))
	cl := s.connect()
	for i, key := range []string{"alice", "bob", "alice", "carol"} {
		storagetest.Must(t, cl.ProduceSync(s.ctx, &kgo.Record{Topic: "compacted", Partition: int32(i % 2), Key: []byte(key), Value: []byte("value of " + key)}).FirstErr())
	}
	storagetest.Must(t, kadm.NewClient(cl).CommitAllOffsets(s.ctx, "g", kadm.Offsets{"plain": {0: {Topic: "plain"}}}))
	for line, want := range map[string]string{
		"--key alice":                          "expected --topic",
		"--topic plain":                        "expected --key",
		"--topic a --topic plain --key z":      "expected one --topic",
		"--topic plain --key=":                 "an empty key",
		"--topic plain alice":                  "unexpected word",
		"--topic plain --key z --key-format x": "text, hex or base64",
	} {
		s.run(line, "", command.ExitUsage, want)
	}
	s.run("status", "", 0, "no erase request")
	s.run("status --topic plain", "", 1, "has no erase request")
	s.run("--topic plane --key alice", "", 1, "no such topic")
	s.run("--topic __consumer_offsets --key alice", "", 1, "internal topic")
	s.run("--topic plain --key alice --tombstone", "", 1, "is not compacted")
	s.run("--topic compacted --keys-file - --yes", "key,name\nalice,A\n", 1, "has columns")
	s.run("--topic compacted --keys-file - --yes", "alice\n\"Smith, Jo\"\nbob\n", 1, "line 2 is in quotes")
	s.run("--topic compacted --keys-file - --dry-run", "key\nalice\nbob\n", 0, "has 3 records", "No record has 1 of the 3 keys: line 1")
	s.run("status", "", 0, "no erase request")

	out := s.run("--topic compacted --key alice", "y\ny\n", 0, "Wrote 1 tombstone", "No copy is left")
	storagetest.Must(t, cl.ProduceSync(s.ctx, &kgo.Record{Topic: "compacted", Key: []byte("end")}).FirstErr())
	if got := s.consume("compacted", 1); got["0/0:alice"] || got["0/1:alice"] || !got["0/2:alice"] || len(s.filesWith("", "value of alice")) > 0 {
		t.Fatalf("the topic has %v", got)
	}

	// A replica of an earlier topic of the name stays on the disk.
	segments, err := filepath.Glob(s.dir + "/nodes/*/compacted-1")
	storagetest.Must(t, err)
	stray := segments[0] + ".0123456789abcdef0123456789abcdef-stray"
	storagetest.Must(t, os.CopyFS(s.dir+"/copy", os.DirFS(segments[0])), os.Remove(s.dir+"/copy/partition.metadata"))
	storagetest.Must(t, os.Rename(s.dir+"/copy", stray))
	s.run("--topic compacted --key bob --yes", "", 1, "--tombstone would", "-stray 1 this directory is no longer a replica")
	id := regexp.MustCompile(`Request (\w+) is stored`).FindStringSubmatch(out)[1]
	s.run("forget --yes "+id, "", 1, "only when no copy is left")

	// A scan does not trust the replica's mark, as after a restore of its disk.
	s.Stop(1)
	guardtest.Expect(t, guardtest.DamagedFiles...)
	storagetest.Must(t, os.Rename(stray+"/00000000000000000000.log", segments[0]+"/00000000000000000000.log"), os.RemoveAll(stray))
	s.Restart(1)
	if s.run("status", "", 0, "No copy is left"); len(s.filesWith("", "value of bob")) > 0 {
		t.Fatal("the erased record is still there")
	}
	s.run("forget nonsense", "", 1, "there is no erase request")
	s.run("forget "+id, "", 1, "--yes")
	s.run("forget --yes "+id, "", 0, "Removed 1 erase request")
	if out := s.run("status", "", 0, "compacted 1"); strings.Contains(out, id) {
		t.Fatalf("the request is still listed:\n%s", out)
	}
}

func TestALeaderThatHangsIsCountedOnTheNextOne(t *testing.T) {
	s := newSite(t, 3, quiretest.WithTopic("t", 1, "cleanup.policy=compact"), quiretest.With("broker.session.timeout.ms", "2000"), quiretest.With("broker.heartbeat.interval.ms", "200"))
	cl := s.connect()
	storagetest.Must(t, cl.ProduceSync(s.ctx, &kgo.Record{Topic: "t", Key: []byte("alice"), Value: []byte("v")}).FirstErr())
	topics, err := kadm.NewClient(cl).ListTopics(s.ctx, "t")
	storagetest.Must(t, err)
	leader := int(topics["t"].Partitions[0].Leader)
	address, other := s.Addr(leader), s.Addr(leader%3+1)
	s.Kill(leader)
	paused, err := net.Listen("tcp", address) // takes connections, and never answers
	storagetest.Must(t, err)
	defer paused.Close()
	s.run("--topic t --key alice --yes --tombstone --bootstrap-server "+other, "", 1, "it is down", "has 1 record", "Wrote 1 tombstone")
}

// After the erasure, nothing tells which partitions had the key.
func TestTombstonesNeedAWholeCount(t *testing.T) {
	s := newSite(t, 3)
	created, err := kadm.NewClient(s.connect()).CreateTopic(s.ctx, 3, 1, map[string]*string{"cleanup.policy": new("compact")}, "t")
	storagetest.Must(t, err, created.Err)
	s.Stop(3)
	s.run("--topic t --key alice --yes --tombstone", "", 1, "Not counted", "nothing was erased")
	s.run("--topic t --key alice --dry-run", "", 1, "Not counted", "the count is incomplete")
	s.run("status", "", 0, "no erase request")
}
