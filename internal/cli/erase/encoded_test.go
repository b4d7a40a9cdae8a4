package erase

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/internal/wire/peer"
	"github.com/quire-log/quire/quiretest"
)

func TestAKeyIsFoundByItsDecodedForm(t *testing.T) {
	s := newSite(t, 1, quiretest.WithTopic("t", 1))
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"schema":"\"string\""}`)
	}))
	defer registry.Close()
	const avro, long, quoted = "\x00\x00\x00\x00\x01\x0aalice", "\x00\x00\x00\x00\x00\x00\x00\x11", `"alice"`
	cl := s.connect()
	for key, value := range map[string]string{avro: "gone", long: "gone", quoted: "gone", "17": "gone", "170": "kept", "end": "kept"} {
		must.Succeed(t, cl.ProduceSync(s.ctx, &kgo.Record{Topic: "t", Key: []byte(key), Value: []byte("value " + value)}).FirstErr())
	}
	s.run("--topic t --key nobody --yes", "", 1, "could not be decoded", "--schema-registry")
	s.run("--topic t --key 3137 --key-format hex --dry-run", "", 0, "has 1 record with that key")
	s.run("--topic t --key alice --key 17 --yes --schema-registry "+registry.URL, "", 0, "has 4 records with those keys", "No copy is left")
	if gone, kept := s.filesWith("nodes", "value gone"), s.filesWith("nodes", "value kept"); len(gone) > 0 || len(kept) == 0 {
		t.Errorf("the erased records are in %v, and the others in %v", gone, kept)
	}
}

func TestUndecodedKeysInACopyFailTheErasure(t *testing.T) {
	s := newSite(t, 1, quiretest.WithTopic("t", 1), quiretest.WithTopic("older", 1))
	cl := s.connect()
	var changes client.ConfigChanges
	changes.Add(kmsg.ConfigResourceTypeTopic, "older", metadata.CopyOfConfig, new("t"))
	must.Succeed(t, client.Once(cl).AlterConfigs(s.ctx, changes))
	avro, text := &kgo.Record{Topic: "older", Key: []byte("\x00\x00\x00\x00\x01\x0aalice")}, &kgo.Record{Topic: "t", Key: []byte("bob")}
	must.Succeed(t, cl.ProduceSync(s.ctx, avro, text).FirstErr())
	s.run("--topic t --key bob --yes", "", 0, "No copy is left in topic older")
	s.run("--topic t --key alice --yes", "", 1, "not erased from topic older", "could not be decoded")
}

func TestTheBackupsOfTheClusterAreNamed(t *testing.T) {
	s := newSite(t, 1, quiretest.WithTopic("t", 1))
	pool := peer.NewPool(&peer.Dialer{ClientID: "backup", Dial: new(net.Dialer).DialContext})
	defer pool.Close()
	store := must.Get(backup.Open("file://" + t.TempDir()))
	must.Get(backup.Create(s.ctx, transfer.NewCluster(pool, s.Addrs()), store, backup.CreateOptions{}))
	s.run("--topic t --key alice --yes", "", 0, "Copies of topic t that are out of reach: Any backup from before the erasure")
}

func TestTheStandbyOfTheClusterIsNamed(t *testing.T) {
	s, standby := newSite(t, 1, quiretest.WithTopic("t", 1)), quiretest.StartCluster(t, 1)
	must.Succeed(t, s.connect().ProduceSync(s.ctx, &kgo.Record{Topic: "t", Key: []byte("alice")}).FirstErr())
	pool := peer.NewPool(&peer.Dialer{ClientID: "mirror", Dial: new(net.Dialer).DialContext})
	defer pool.Close()
	source := transfer.NewCluster(pool, s.Addrs())
	m := must.Get(copying.Start(s.ctx, source, transfer.NewCluster(pool, standby.Addrs()), copying.Options{}))
	describe := &kmsg.DescribeConfigsRequest{
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker}},
	}
	must.Succeed(t, client.Retry{}.Do(s.ctx, func() error {
		resp, err := client.AskAny[*kmsg.DescribeConfigsResponse](s.ctx, source.Direct, describe)
		if err == nil && !strings.Contains(fmt.Sprint(resp), metadata.StandbyPrefix) {
			return client.Transientf("the mirror has not announced its target")
		}
		return err
	}))
	must.Succeed(t, m.Close())
	s.run("--topic t --key alice --yes", "", 0, "That covers only this cluster", "Any copy in the standby at "+standby.Addr(1))
}
