package node

import (
	"maps"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

func TestPasswordThatKafkaReplacedStopsTheStart(t *testing.T) {
	const key = "listener.name.sasl.plain.sasl.jaas.config"
	const replaced = `org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="new-secret";`
	n := startNode(t, withLogins()...)
	own := itoa(int(n.id))
	writeMetadata(t, n, &kmeta.ConfigRecord{ResourceType: metadata.BrokerResource, ResourceName: own, Name: key, Value: new(replaced)})
	if err := n.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	o := n.options
	n, err := Start(guardtest.Context(t), o)
	if err == nil {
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
