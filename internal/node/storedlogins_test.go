package node

import (
	"maps"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

func TestPasswordThatKafkaReplacedStopsTheStart(t *testing.T) {
	const key = "listener.name.sasl.plain.sasl.jaas.config"
	const replaced = `org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="new-secret";`
	n := startNode(t, withLogins()...)
	err := n.quorum.Write(t.Context(), n.quorum.Status().Load().Epoch, func(metalog.State) ([]record.Batch, error) {
		b := record.NewBuilder()
		r := &kmeta.ConfigRecord{ResourceType: metadata.BrokerResource, ResourceName: itoa(int(n.id)), Name: key, Value: new(replaced)}
		b.Add(record.Record{Value: kmeta.AppendValue(nil, r, 0)})
		batch, err := b.Batch(nil)
		return []record.Batch{batch}, err
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	o := n.options
	if n, err = Start(guardtest.Context(t), o); err == nil {
		n.Abort()
		t.Fatal("the node started with the old password")
	} else if !strings.Contains(err.Error(), key) || strings.Contains(err.Error(), "-secret") {
		t.Fatalf("the error must name the key and no password: %v", err)
	}
	o.Properties = maps.Clone(o.Properties)
	o.Properties[key] = replaced
	if n, err = Start(guardtest.Context(t), o); err != nil {
		t.Fatalf("with the same value in server.properties: %v", err)
	}
	n.Abort()
}
