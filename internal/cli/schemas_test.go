package cli_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/inprocess"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

const (
	orderV1     = `{"type":"record","name":"O","fields":[{"name":"total","type":"int"}]}`
	orderV2     = `{"type":"record","name":"O","fields":[{"name":"total","type":"long"}]}`
	orderBroken = `{"type":"record","name":"O","fields":[{"name":"total","type":"long"},{"name":"note","type":"string"}]}`
)

var (
	withRegistry    = quiretest.With("schema.registry.listener", "127.0.0.1:0")
	withoutRegistry = quiretest.With("schema.registry.listener", "")
)

func TestDeletingTheRegistrysTopicAsksWithAWarning(t *testing.T) {
	u, _ := newUser(t, withRegistry)
	u.pipe(orderV1, "schema register orders-value -", 0, "Registered version 1")
	u.pipe("", "topic delete _schemas", 1, "_schemas holds all schemas...gives their ids to other schemas...add --yes")
	u.pipe("", "schema list", 0, "orders-value")
}

func TestSchemaCommands(t *testing.T) {
	guardtest.Expect(t, guard.SkipRecord)
	u, _ := newUser(t, withRegistry)
	u.prints("schema list --json", "[]\n")
	u.pipe(orderV1, "schema check orders-value -", 0, "orders-value has no versions yet")
	u.pipe(orderV1, "schema register orders-value -", 0, "Registered version 1 of orders-value, with id 1.")
	u.pipe(orderV1, "schema register orders-value -", 0, "Version 1 of orders-value is this schema already")
	u.pipe(orderV2, "schema check orders-value -", 0, "is compatible with orders-value (BACKWARD)")
	u.prints("schema list", "SUBJECT       VERSION  ID  TYPE  COMPATIBILITY\norders-value  1        1   AVRO  BACKWARD\n")
	u.pipe(orderV2, "schema register orders-value - --json", 0, `"version": 2,..."created": true`)
	const why = "cannot be registered under orders-value (BACKWARD).\n- A reader with the new schema cannot read ...note"
	u.pipe(orderBroken, "schema check orders-value -", 1, why)
	u.pipe(orderBroken, "schema register orders-value -", 1, why)
	u.pipe(orderBroken, "schema check orders-value - --json", 1, `"compatible": false`)
	u.pipe(`{"type":"record"}`, "schema check new-value -", 1, "- Invalid schema")
	u.pipe(`{"type":"record"}`, "schema register new-value -", 1, "Invalid schema")

	u.run("schema compatibility orders-value --set none", 0, "Set the compatibility level of orders-value to NONE.")
	u.prints("schema compatibility orders-value", "NONE\n")
	u.pipe(orderBroken, "schema check orders-value -", 0, "(NONE)")
	u.run("schema compatibility --set FULL", 1, "--yes")
	u.prints("schema compatibility", "BACKWARD\n")
	u.run("schema compatibility orders-value --set most", 2, "expected one of")

	u.pipe(orderV1, "schema register :.eu:a/b -", 0, "Registered version 1")
	u.pipe(`["null","O"]`, "schema register :.eu:c - --reference O=:.eu:a/b:1", 0, "Registered version 1")
	u.run("schema show :.eu:c", 0, "Reference: O=")
	u.run("schema show orders-value --version 1", 0, "All versions: 1, 2\nCompatibility: NONE\n...\n\n{\n \"type\": \"record\",")
	u.run("schema show --id 2", 0, "Used by: orders-value, version 2")
	u.pipe(u.run("schema show orders-value --text", 0, ""), "schema register orders-value -", 0, "Version 2 of orders-value is this")
	u.run("schema show orders", 1, "did you mean orders-value?")
	u.run("schema show --id 9", 1, "Schema 9 not found")
	u.run("schema show orders-value --id 1", 2, "either a subject or --id")
	u.prints("schema list ord --names", "orders-value\n")

	u.run("schema delete orders-value --version 2", 1, "--yes")
	u.run("schema delete orders-value --version 2 --yes", 0, "Soft-deleted version 2 of orders-value.")
	u.run("schema delete orders-value --version 2 --yes", 1, "soft-deleted already")
	u.run("schema delete :.eu:a/b --yes", 1, "references exist")
	u.run("schema delete :.eu:c --permanent --yes", 0, "")
	u.run("schema delete :.eu:a/b --permanent --yes", 0, "Permanently deleted subject :.eu:a/b (1 version).")
	u.run("schema delete orders-value --yes", 0, "Soft-deleted subject orders-value (1 version).")
	u.prints("schema list --deleted", "orders-value\n")
	u.run("schema show --id 2", 0, "long")
	u.run("schema delete orders-value --permanent --yes", 0, "(2 versions)")
	u.run("schema show --id 2", 1, "not found")

	u.pipe("{broken\x1b:x\n", "produce _schemas --key-separator :", 0, "")
	u.run("schema list", 0, "of _schemas is damaged")
	u.pipe("syntax = \"proto3\";\nmessage A { string a = 1 [json_name = \"\u202e\"]; }", "schema register a -", 0, "")
	u.run("schema show a", 0, `\u202e`)
}

func TestRecordsUseTheBuiltInRegistry(t *testing.T) {
	u, _ := newUser(t, withRegistry, quiretest.WithTopic("orders", 1))
	u.pipe(orderV1, "schema register orders-value -", 0, "")
	u.pipe(`{"total":5}`, "produce orders --subject orders-value", 0, "Wrote 1 record")
	const number, protobuf = "\x00\x00\x01\x90\x00\x00\x00\x01", "\x08\x01" // the number looks like a schema id
	u.pipe(number, "produce orders --whole", 0, "")
	u.pipe(protobuf, "produce orders --whole", 0, "")
	u.prints("consume orders", "{\"total\":5}\n"+number+"\n"+protobuf+"\n")
	u.prints("consume orders --where total=5", "{\"total\":5}\n")
	u.prints("consume orders -n 1 --format raw", "\x00\x00\x00\x00\x01\n\n")

	other := srfake.New()
	defer other.Close()
	other.SeedSchema("orders-value", 1, 1, sr.Schema{Schema: strings.Replace(orderV1, "total", "other", 1)})
	u.prints("consume orders -n 1 --schema-registry "+other.URL(), "{\"other\":5}\n")
}

func TestAProfileWithAnotherUserKeepsNoOldLoginForTheRegistry(t *testing.T) {
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	registry := srfake.New(srfake.WithAuth("Basic YW5uOnNlY3JldA==")) // ann:secret
	defer registry.Close()
	const kafkaLogin = `sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="old";`
	for name, c := range map[string]struct{ registryLogin, user string }{
		"same":     {"basic.auth.user.info=admin:old", "ann"},
		"prefixed": {"schema.registry.basic.auth.user.info=admin:old", "ann"},
		"separate": {"basic.auth.user.info=ann:secret", "bob"},
	} {
		lines := []string{"bootstrap.servers=127.0.0.1:1", "schema.registry.url=" + registry.URL(), kafkaLogin, c.registryLogin}
		file := clitest.File(t, "client.properties", strings.Join(lines, "\n"))
		u := user{T: t}
		u.pipe("secret", "profile save "+name+" --password-stdin --user "+c.user+" --command-config "+file, 0, "Saved profile")
		u.prints("schema list --json --profile "+name, "[]\n")
	}
}

func TestSchemaCommandsWithAnotherRegistry(t *testing.T) {
	t.Parallel()
	other := srfake.New(srfake.WithAuth("Basic YW5uOnNlY3JldA=="))
	defer other.Close()
	login := clitest.File(t, "client.properties", "schema.registry.url="+other.URL()+"\nbasic.auth.user.info=ann:secret\n")
	u := user{t, "--command-config " + login} // no broker runs
	u.pipe(orderV1, "schema register orders-value -", 0, "Registered version 1 of orders-value")
	u.run("schema list", 0, "orders-value 1 1 AVRO BACKWARD")
	u.run("schema delete orders-value --permanent --yes", 0, "Permanently deleted")
	u.flags = "--schema-registry " + other.URL()
	u.run("schema list", 1, "needs a login")
	other.Close()
	if verdict := u.pipe(orderV1, "schema check orders-value - --json", 1, "does not answer"); verdict != "" {
		t.Errorf("a verdict without a registry: %s", verdict)
	}
}

// startKafkaFront forwards requests to a node, but closes the connection at one of Quire's own, as Kafka does. It counts those.
func startKafkaFront(t *testing.T, l net.Listener, node string) *atomic.Int64 {
	var refused atomic.Int64
	var copying errgroup.Group
	forward := func(client net.Conn) error {
		defer client.Close()
		broker, err := net.Dial("tcp", node)
		if err != nil {
			return err
		}
		defer broker.Close()
		copying.Go(func() error {
			_, err := io.Copy(client, broker)
			return err
		})
		for {
			var head [6]byte // the size and the API key
			if _, err := io.ReadFull(client, head[:]); err != nil {
				return err
			}
			if binary.BigEndian.Uint16(head[4:]) >= uint16(private.AdminKey) {
				refused.Add(1)
				return nil
			}
			size := int64(binary.BigEndian.Uint32(head[:]))
			if _, err := io.CopyN(broker, io.MultiReader(bytes.NewReader(head[:]), client), size+4); err != nil {
				return err
			}
		}
	}
	copying.Go(func() error {
		for {
			client, err := l.Accept()
			if err != nil {
				return err
			}
			copying.Go(func() error { return forward(client) })
		}
	})
	t.Cleanup(func() {
		must.Succeed(t, l.Close())
		t.Log("the first connection ended with:", copying.Wait())
	})
	return &refused
}

func TestRecordsOfAClusterWithoutARegistry(t *testing.T) {
	t.Parallel()
	front, err := net.Listen("tcp", "127.0.0.1:0")
	must.Succeed(t, err)
	node := quiretest.Start(t, withRegistry, quiretest.WithTopic("orders", 1),
		quiretest.With("advertised.listeners", "PLAINTEXT://"+front.Addr().String()))
	asked := startKafkaFront(t, front, node.Addr())
	const record = "\x00\x00\x00\x00\x01<"
	for name, address := range map[string]string{
		"Kafka": front.Addr().String(), "off": quiretest.Start(t, withoutRegistry, quiretest.WithTopic("orders", 1)).Addr(),
	} {
		u, before := user{t, "--bootstrap-server " + address}, asked.Load()
		u.pipe("text\n"+record+"\n"+record+"\n", "produce orders", 0, "")
		u.prints("consume orders -n 1", "text\n")
		u.run("consume orders --format raw", 0, "")
		if asked.Load() != before {
			t.Errorf("%s was asked for a registry that no record needs", name)
		}
		if text, _ := output(address, "consume orders"); text != "text\n"+record+"\n"+record+"\n" {
			t.Errorf("%s: consume printed %q", name, text)
		}
		if got := asked.Load() - before; name == "Kafka" && got != 1 {
			t.Errorf("one command asked Kafka %d times", got)
		}
		u.run("consume orders --format auto", 0, "is not decoded: no schema registry is configured")
		u.run("schema list", 1, "no broker serves a schema registry")
	}
}

func TestSchemaCommandsFindABrokerWithTheRegistry(t *testing.T) {
	t.Parallel()
	c := inprocess.Cluster(t, 3, io.Discard, func(id int) map[string]string {
		return map[string]string{"schema.registry.listener": map[int]string{3: "127.0.0.1:0"}[id]}
	})
	u := user{t, "--bootstrap-server " + hang(t, "127.0.0.1:0") + "," + c.Addr(1)}
	u.pipe(orderV1, "schema register orders-value -", 0, "Registered version 1")
	u.prints("schema list --names", "orders-value\n")
}

func TestSecuredSchemaCommands(t *testing.T) {
	s := newSecured(t)
	root, alice := s.as("node", time.Hour), s.as("alice", time.Hour)
	n := s.start(root + withACLs + "listeners=SSL://127.0.0.1:0\ninter.broker.listener.name=SSL\nssl.client.auth=required\n" +
		"ssl.principal.mapping.rules=RULE:CN=(.*)/$1/L\nschema.registry.listener=127.0.0.1:0\nschema.registry.allow.insecure=true")
	at, file := " --bootstrap-server "+n.Addr(), " "+s.file("order.avsc", orderV1)
	s.expect(0, "Registered", root, "schema register secret-value"+file+at)
	s.expect(0, "", root, "acl add alice --producer --topic orders"+at)
	s.await("the ACL", func() bool {
		code, _ := s.run(alice, "schema register orders-value"+file+at)
		return code == 0
	})
	if text := s.expect(0, "orders-value", alice, "schema list"+at); strings.Contains(text, "secret") {
		t.Errorf("alice sees:\n%s", text)
	}
	for _, line := range []string{
		"show secret-value", "check secret-value" + file, "register secret-value" + file, "delete orders-value --yes",
		"compatibility orders-value --set NONE",
	} {
		s.expect(1, "User:alice may not", alice, "schema "+line+at)
	}
}
