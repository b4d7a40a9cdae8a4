package replica

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// kafkaController handles AssignReplicasToDirs for one replica as Kafka does: it elects first, and then assigns.
type kafkaController struct {
	directory kmeta.UUID
	elected   bool
}

func (k *kafkaController) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	k.elected = k.directory != kmeta.LostDirectory
	k.directory = req.(*kmsg.AssignReplicasToDirsRequest).Directories[0].ID
	return req.ResponseKind(), nil
}

func TestKafkaElectsRecoveredReplica(t *testing.T) {
	c, id, kafka := newCluster(t), kmeta.RandomUUID(), &kafkaController{directory: kmeta.LostDirectory}
	c.apply(append(metadata.BootstrapRecords(), &kmeta.TopicRecord{Name: "t", TopicID: id},
		&kmeta.PartitionRecord{TopicID: id, Replicas: []int32{self}, ISR: []int32{self}, Leader: -1, Directories: []kmeta.UUID{kafka.directory}})...)
	c.m.o.Controller, c.m.o.BrokerEpoch = kafka, func() int64 { return 1 }
	if err := c.m.ReportDirectories(t.Context()); err != nil || !kafka.elected {
		t.Errorf("elected: %v, error: %v", kafka.elected, err)
	}
}
