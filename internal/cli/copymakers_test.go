package cli_test

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

var backupID = regexp.MustCompile(`\d{8}[T-]\d{6}[\w-]*`)

// A site is a cluster with two users, who may do everything until a test denies it.
type site struct {
	root, eve          user
	address, rootLogin string
}

func newSite(t *testing.T) *site {
	options := []quiretest.Option{
		quiretest.WithUser("root", "secret"), quiretest.WithUser("eve", "secret"),
		quiretest.WithACLs(quiretest.ACL{
			User: "*", Operations: []string{"all"}, Topic: "*", Group: "*", TransactionalID: "*", Cluster: true,
		}),
		quiretest.With("log.initial.task.delay.ms", "3600000"), // so that an original keeps its expired records
		quiretest.With("group.share.min.heartbeat.interval.ms", "100"), quiretest.With("group.share.heartbeat.interval.ms", "100"),
	}
	for _, topic := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
		options = append(options, quiretest.With(topic+".num.partitions", "1"))
	}
	s := &site{address: quiretest.StartCluster(t, 1, options...).Addr(1)}
	login := func(name string) string {
		return clitest.File(t, name+".properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+
			`org.apache.kafka.common.security.plain.PlainLoginModule required username="`+name+`" password="secret";`)
	}
	s.rootLogin = login("root")
	s.root = user{t, "--bootstrap-server " + s.address + " --command-config " + s.rootLogin}
	s.eve = user{t, "--bootstrap-server " + s.address + " --command-config " + login("eve")}
	return s
}

// A topicAt is a topic in a cluster, which may be started only when it is first needed.
type topicAt struct {
	site  func() *site
	topic string
	lags  bool // it follows its original in the background
}

func (s *site) at(topic string) topicAt {
	return topicAt{site: func() *site { return s }, topic: topic}
}

// has checks the keys of the topic's records.
func (c topicAt) has(keys ...string) {
	root := c.site().root
	root.Helper()
	var out strings.Builder
	hasKeys := func() bool {
		out.Reset()
		code := cli.Run(command.Env{Stdout: &out, Stderr: io.Discard}, strings.Fields("consume --show key "+c.topic+" "+root.flags))
		return code == 0 && slices.Equal(slices.Sorted(strings.FieldsSeq(out.String())), keys)
	}
	if c.lags {
		must.Eventually(root, fmt.Sprintf("topic %s has the keys %q", c.topic, keys), hasKeys)
	} else if !hasKeys() {
		root.Errorf("topic %s has the keys %q, want %q", c.topic, out.String(), keys)
	}
}

// A scene is the cluster of the original, topic t. Its makers each return one kind of copy.
type scene struct {
	*testing.T
	*site
	// complete runs the command that opens a copy to clients.
	complete func(u user, line string)
	// passOn takes the step, if any, by which later changes of the original reach the copy.
	passOn func()
}

func newScene(t *testing.T) *scene {
	t.Parallel()
	return &scene{T: t, site: newSite(t), complete: func(u user, line string) { u.run(line, 0, "") }, passOn: func() {}}
}

// fill creates the original, with the keys ann and bob.
func (s *scene) fill(at time.Time, configs ...string) {
	s.root.run(strings.Join(append([]string{"topic create t -p 1"}, configs...), " -c "), 0, "")
	for _, key := range []string{"ann", "bob"} {
		s.root.pipe(fmt.Sprintf(`{"key":%q,"value":"v","timestamp":%d}`, key, at.UnixMilli()), "produce t --json --timestamps keep", 0, "")
	}
}

func (s *scene) standby() topicAt {
	target, stop := newSite(s.T), make(chan os.Signal, 1)
	var out clitest.LockedBuffer
	var mirror sync.WaitGroup
	mirror.Go(func() {
		env := command.Env{Stdout: &out, Stderr: &out, Interrupted: func() <-chan os.Signal { return stop }}
		cli.Run(env, strings.Fields("mirror run --from "+s.address+" --from-config "+s.rootLogin+" "+target.root.flags))
	})
	s.Cleanup(func() {
		stop <- os.Interrupt
		mirror.Wait()
		if s.Failed() {
			s.Log(out.String())
		}
	})
	c := target.at("t")
	c.lags = true
	c.has("ann", "bob")
	return c
}

// backupInNewCluster restores its first backup as late as possible, into a cluster that knows nothing of the original.
func (s *scene) backupInNewCluster() topicAt {
	store := "file://" + s.TempDir()
	id := backupID.FindString(s.root.run("backup create "+store, 0, "is good"))
	s.passOn = func() { s.root.run("backup create "+store, 0, "is good") }
	return topicAt{topic: "t", site: sync.OnceValue(func() *site {
		target := newSite(s.T)
		s.complete(target.root, "backup restore --yes "+store+" --backup "+id)
		return target
	})}
}

func (s *scene) renamedRestore() topicAt {
	store := "file://" + s.TempDir()
	s.root.run("backup create "+store, 0, "is good")
	s.complete(s.root, "backup restore --yes --topic t=restored "+store)
	return s.at("restored")
}

func (s *scene) repartitioned() topicAt {
	s.complete(s.root, "topic repartition t t2 -p 2 --partitioner murmur2 --finish --quiet 0 --yes")
	return s.at("t2")
}

func (s *scene) copied() topicAt {
	s.complete(s.root, "copy t t2")
	c := s.at("t2")
	c.lags = true // the last commit returns before its markers are written
	return c
}

func (s *scene) deadLetters() topicAt {
	features := user{s.T, s.root.flags + " upgrade --feature share.version=2"}
	features.run("kafka-features", 0, "")
	s.root.run("topic create dlq.t -p 1 -c errors.deadletterqueue.group.enable=true", 0, "")
	s.root.run("group config w share.auto.offset.reset=earliest errors.deadletterqueue.topic.name=dlq.t "+
		"errors.deadletterqueue.copy.record.enable=true", 0, "")
	s.reject("t", 2, "ann", "bob")
	return s.at("dlq.t")
}

// reject turns the next records of a topic into dead letters, and waits until the dead-letter topic has these keys.
func (s *scene) reject(topic string, records int, keys ...string) {
	s.root.run(fmt.Sprintf("kafka-console-share-consumer --group w --reject --topic %s --max-messages %d", topic, records), 0, "")
	letters := s.at("dlq.t")
	letters.lags = true
	letters.has(keys...)
}
