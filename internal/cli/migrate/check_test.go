package migrate

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestCheck(t *testing.T) {
	const log = "data/__cluster_metadata-0/"
	snapshot := log + metalog.SnapshotID{End: 20, Epoch: 1}.Name()
	dynamic := func(key, value string) kmeta.Record {
		return &kmeta.ConfigRecord{ResourceType: metadata.BrokerResource, ResourceName: "1", Name: key, Value: &value}
	}
	for _, c := range []struct {
		settings string
		record   kmeta.Record
		damaged  string // a file
		files    map[string]string
		flags    []string
		code     int
		absent   string
		want     string
	}{
		{want: "Node 1 (broker,controller) of cluster c, metadata.version 4.3-IV0"},
		{settings: "metric.reporters=com.example.R\r\nkafka.metrics.reporters=com.example.Y", want: "server.properties:4: metric.reporters: Java reporters are not loaded"},
		{record: &kmeta.FeatureLevelRecord{Name: metadata.MetadataVersion, FeatureLevel: 33}, want: "metadata.version 4.4-IV2"},
		{record: &kmeta.FeatureLevelRecord{Name: metadata.ShareVersion, FeatureLevel: 3}, code: 1, want: "supports up to 2"},
		{record: &metadata.ACL{ResourceName: "t", Principal: "User:a", Host: "10.0.0.0/8"}, want: "It matches no client in Kafka 4.3"},
		{record: &kmeta.FeatureLevelRecord{Name: metadata.MetadataVersion, FeatureLevel: 14}, want: "Raise metadata.version to 3.7-IV2"},
		{settings: "acme.license=x", want: "acme.license: unknown"},
		{record: dynamic("num.io.threads", "9"), want: "dynamic config: num.io.threads"},
		{settings: "create.topic.policy.class.name=com.example.P", code: 1, want: `Java plug-in "com.example.P"`},
		{settings: "authorizer.class.name=com.example.A", code: 1, want: "server.properties:4: authorizer.class.name"},
		{settings: "zookeeper.connect=zk:2181", code: 1, want: "uses ZooKeeper"},
		{settings: "node.id=2", code: 1, want: "stored node id 1"},
		{settings: "log.dirs=absent", code: 1, want: "absent"},
		{record: dynamic("listener.name.a.plain.sasl.jaas.config", "secret"), code: 1, want: "move it to server.properties"},
		{record: dynamic("principal.builder.class", "com.example.B"), code: 1, want: `Java plug-in "com.example.B"`},
		{record: &kmeta.FeatureLevelRecord{Name: metadata.MetadataVersion, FeatureLevel: 99}, code: 1, want: "a newer Kafka"},
		{record: &kmeta.ConfigRecord{ResourceType: metadata.TopicResource, ResourceName: "t", Name: "remote.storage.enable", Value: new("true")}, code: 1, want: "these topics: t."},
		{files: map[string]string{"b/meta.properties": "junk", "b/t-0/x": ""}, settings: "log.dirs=data,b", code: 1, want: "b: meta.properties is empty or corrupt"},
		{files: map[string]string{"b/meta.properties": "version=1\nnode.id=1\ncluster.id=d"}, settings: "log.dirs=data,b", code: 1, want: "is from data/meta.properties", absent: "remove"},
		{files: map[string]string{"b/meta.properties": "version=0\nbroker.id=1\ncluster.id=c", "b/t-0/x": ""}, settings: "log.dirs=b", code: 1, want: "used ZooKeeper"},
		{files: map[string]string{"data/u-0/x": ""}, code: 1, want: "such as data/u-0"},
		{files: map[string]string{"server.properties": ""}, code: 1, want: "has no settings", absent: "listeners"},
		{settings: "replica.selector.class=com.example.S", code: 1, want: `plug-in "com.example.S"`},
		{flags: []string{"--override", "group.consumer.assignors=range,com.example.G"}, code: 1, want: `plug-in "com.example.G"`},
		{settings: "security.providers=com.example.S", code: 1, want: "1 blocker", absent: "without effect"},
		{record: dynamic("principal.builder.class", "com.example.B"), code: 1, want: "1 blocker"},
		{settings: "config.providers=v\nconfig.providers.v.class=V\nnum.partitions=${v:n}\nauthorizer.class.name=A", code: 1, want: "2 blockers"},
		{settings: "remote.log.storage.system.enable=true", code: 1, want: "If no topic is tiered", absent: "checked once"},
		{want: "-javaagent:a.jar is not loaded"},
		{damaged: snapshot, code: 1, want: "no snapshot holds"},
		{damaged: log + "00000000000000000020.log", code: 1, want: "corrupt"},
	} {
		t.Run(c.want, func(t *testing.T) {
			t.Setenv("KAFKA_OPTS", "-Da=b -javaagent:a.jar=secret")
			t.Chdir(t.TempDir())
			s := metadata.Snapshot{Records: append(metadata.BootstrapRecords(), &kmeta.RegisterBrokerRecord{BrokerID: 1}, &kmeta.TopicRecord{Name: "t", TopicID: kmeta.RandomUUID()})}
			if c.record != nil {
				s.Records = append(s.Records, c.record)
			}
			data, err := s.AppendTo(nil, 0)
			must.Succeed(t, err)
			must.Succeed(t, os.MkdirAll(log, 0o755))
			for name, text := range map[string]string{
				"server.properties":    "\ufeffnode.id=1\r\nlog.dirs=data \r\nlisteners=PLAINTEXT://127.0.0.1:0\r\n" + c.settings,
				"data/meta.properties": "version=1\nnode.id=1\ncluster.id=c\n", "data/.kafka_cleanshutdown": "",
				snapshot: string(data), log + "00000000000000000020.log": "",
			} {
				if name == c.damaged {
					text += "damage"
				}
				must.Succeed(t, os.WriteFile(name, []byte(text), 0o644))
			}
			for name, text := range c.files {
				must.Succeed(t, os.MkdirAll(filepath.Dir(name), 0o755))
				must.Succeed(t, os.WriteFile(name, []byte(text), 0o644))
			}
			list := func() (all string) {
				must.Succeed(t, filepath.Walk(".", func(name string, info fs.FileInfo, err error) error {
					must.Succeed(t, err)
					all += fmt.Sprintln(name, info.Size(), info.ModTime())
					return nil
				}))
				return all
			}
			before := list()
			code, out, errs := clitest.Run(Run, "", append([]string{"check", "server.properties"}, c.flags...)...)
			if code != c.code || !strings.Contains(out, c.want) || strings.Contains(out, "secret") || c.absent != "" && strings.Contains(out, c.absent) {
				t.Errorf("exit code %d, want %d:\n%s%s", code, c.code, out, errs)
			}
			if after := list(); after != before { // keeps I1
				t.Errorf("the files changed from\n%sto\n%s", before, after)
			}
		})
	}
}
