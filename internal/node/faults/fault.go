package faults

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
)

// A Fault selects requests and says what happens to them. quiretest.Fault, which converts to it, documents the fields.
type Fault struct {
	API      kmsg.Key
	Topic    string
	ClientID string
	Node     int
	Times    int

	Delay         time.Duration
	Err           *kerr.Error
	Disconnect    bool
	AfterHandling bool

	Partition *int
	Group     string
}

// decides reports whether the fault changes the outcome of a request, and not only its timing.
func (f Fault) decides() bool { return f.Err != nil || f.Disconnect }

// byTopic reports whether the fault selects a topic or a partition.
func (f Fault) byTopic() bool { return f.Topic != "" || f.Partition != nil }

func (f Fault) selects(p part) bool {
	topic := f.Topic == "" || f.Topic == p.topic
	partition := f.Partition == nil || *f.Partition == p.partition
	group := f.Group == "" || f.Group == p.group
	return topic && partition && group
}

// Check refuses a fault that selects by something that the requests of its API never name.
func (f Fault) Check() error {
	byGroup, byTopic, byPartition := selectors(f.API)
	switch {
	case f.Group != "" && !byGroup:
		return fmt.Errorf("%s requests name no group: select an API that does, such as OffsetCommit or JoinGroup", APIName(f.API))
	case f.Topic != "" && !byTopic:
		return fmt.Errorf("%s requests name no topic: select an API that does, such as Produce or Fetch", APIName(f.API))
	case f.Partition != nil && *f.Partition < 0:
		return fmt.Errorf("there is no partition %d: partitions count from 0", *f.Partition)
	case f.Partition != nil && !byPartition:
		return fmt.Errorf("%s requests name no partition: select an API that does, such as Produce or Fetch", APIName(f.API))
	}
	return nil
}

// Effect lists the steps of the fault, such as "handle, then disconnect".
func (f Fault) Effect() string {
	var steps []string
	if f.AfterHandling {
		steps = append(steps, "handle")
	}
	if f.Delay > 0 {
		steps = append(steps, "delay "+units.FormatDuration(f.Delay))
	}
	if f.Disconnect {
		steps = append(steps, "disconnect")
	} else if f.Err != nil {
		steps = append(steps, ErrorName(f.Err))
	}
	return cmp.Or(strings.Join(steps, ", then "), "count")
}

// String describes the fault for a log or a warning.
func (f Fault) String() string {
	text := fmt.Sprintf("%s for %s requests", f.Effect(), APIName(f.API))
	if f.Group != "" {
		text += ", group " + f.Group
	}
	if f.Topic != "" {
		text += ", topic " + f.Topic
	}
	if f.Partition != nil {
		text += fmt.Sprint(", partition ", *f.Partition)
	}
	if f.ClientID != "" {
		text += ", client " + f.ClientID
	}
	if f.Node != 0 {
		text += fmt.Sprint(", node ", f.Node)
	}
	return text
}

// kafkaSpelling turns franz-go's name of an API into Kafka's.
var kafkaSpelling = strings.NewReplacer(
	"AlterPartitionAssignments", "AlterPartitionReassignments", "SASL", "Sasl", "SCRAM", "Scram", "ACL", "Acl", "ISR", "Isr", "ID", "Id")

// APIName is Kafka's name of an API.
func APIName(key kmsg.Key) string { return kafkaSpelling.Replace(key.Name()) }

// ErrorName is Kafka's name of an error. franz-go has kept one that Kafka has changed.
func ErrorName(e *kerr.Error) string {
	if e.Code == kerr.NotLeaderForPartition.Code {
		return "NOT_LEADER_OR_FOLLOWER"
	}
	return e.Message
}
