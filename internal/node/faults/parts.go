package faults

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
)

// A part is the smallest thing that a request names: a partition, a topic or a group. Any field may be unset.
type part struct {
	group, topic string
	partition    int
}

const noPartition = -1

// wholeRequest is the part of a request that names nothing.
var wholeRequest = part{partition: noPartition}

// The fields of kmsg's requests and responses that name a part, or a list of parts.
var (
	groupFields     = []string{"Group", "GroupID", "Groups", "GroupIDs", "CoordinatorKey", "CoordinatorKeys", "Key"}
	topicFields     = []string{"Topic", "Topics", "TopicNames", "SubscribedTopicNames"}
	partitionFields = []string{"Partition", "Partitions"}
	listFields      = []string{
		"Groups", "GroupIDs", "CoordinatorKeys", "Coordinators", "Topics", "TopicNames", "SubscribedTopicNames", "Partitions",
		"Resources", "Creations", "Filters", "Dirs",
	}
)

// divisible are the APIs whose responses have an error code for each part of the request.
var divisible = []kmsg.Key{
	kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.Metadata, kmsg.OffsetForLeaderEpoch, kmsg.DeleteRecords, kmsg.DescribeProducers,
	kmsg.OffsetCommit, kmsg.OffsetFetch, kmsg.OffsetDelete, kmsg.TxnOffsetCommit, kmsg.AddPartitionsToTxn,
	kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.DescribeTopicPartitions, kmsg.ElectLeaders,
	kmsg.AlterPartitionAssignments, kmsg.DescribeConfigs, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs,
	kmsg.FindCoordinator, kmsg.DescribeGroups, kmsg.DeleteGroups, kmsg.ConsumerGroupDescribe, kmsg.ShareGroupDescribe,
	kmsg.StreamsGroupDescribe, kmsg.ShareFetch, kmsg.ShareAcknowledge,
	kmsg.DescribeShareGroupOffsets, kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets,
}

// A namer finds the parts in messages. It needs the metadata for the names of topic ids.
type namer struct{ img *metadata.Image }

// withValue adds what a field, or an element of it, names.
func (n namer) withValue(p part, field string, v reflect.Value) part {
	switch v = reflect.Indirect(v); {
	case v.Kind() == reflect.Int32 && slices.Contains(partitionFields, field):
		p.partition = int(v.Int())
	case !v.IsValid() || v.IsZero():
	case v.Kind() == reflect.String && slices.Contains(groupFields, field):
		p.group = v.String()
	case v.Kind() == reflect.String && slices.Contains(topicFields, field):
		p.topic = v.String()
	case field == "TopicID":
		if t := n.img.TopicByID(v.Interface().([16]byte)); t != nil {
			p.topic = t.Name
		}
	}
	return p
}

// with adds what the fields of a struct name, apart from its lists.
func (n namer) with(p part, v reflect.Value) part {
	for f, value := range v.Fields() {
		if f.Name == "ResourceName" {
			f.Name = resourceField(v.FieldByName("ResourceType").Interface())
		}
		p = n.withValue(p, f.Name, value)
	}
	return p
}

// resourceField returns the field that the name of a config's or an ACL's resource stands for.
func resourceField(resourceType any) string {
	switch resourceType {
	case kmsg.ConfigResourceTypeTopic, kmsg.ACLResourceTypeTopic:
		return "Topic"
	case kmsg.ConfigResourceTypeGroupConfig, kmsg.ACLResourceTypeGroup:
		return "Group"
	}
	return ""
}

// lists returns the lists of parts in a struct that are not empty, by field name. A bare name or number has none.
func lists(v reflect.Value) map[string]reflect.Value {
	found := map[string]reflect.Value{}
	if v.Kind() != reflect.Struct {
		return found
	}
	for f, value := range v.Fields() {
		if value.Kind() == reflect.Slice && value.Len() > 0 && slices.Contains(listFields, f.Name) {
			found[f.Name] = value
		}
	}
	return found
}

// prune removes the parts that keep refuses from a struct, and reports whether any is left. outer is what the enclosing structs name.
func (n namer) prune(v reflect.Value, outer part, keep func(part) bool) (left bool) {
	p, inner := n.with(outer, v), lists(v)
	if len(inner) == 0 {
		return keep(p)
	}
	for field, list := range inner {
		kept := reflect.MakeSlice(list.Type(), 0, list.Len()) // not nil, which means "all" in some requests
		for _, element := range list.Seq2() {
			var stays bool
			if element.Kind() == reflect.Struct {
				stays = n.prune(element, p, keep)
			} else {
				stays = keep(n.withValue(p, field, element))
			}
			if stays {
				kept, left = reflect.Append(kept, element), true
			}
		}
		list.Set(kept)
	}
	return left
}

// parts lists the parts of a request.
func (n namer) parts(r kmsg.Request) (all []part) {
	if find, ok := r.(*kmsg.FindCoordinatorRequest); ok && find.CoordinatorType != 0 { // its keys are no groups
		return []part{wholeRequest}
	}
	n.prune(structOf(r), wholeRequest, func(p part) bool {
		all = append(all, p)
		return true
	})
	if metadata, ok := r.(*kmsg.MetadataRequest); ok {
		return n.metadataParts(metadata, all)
	}
	return all
}

// metadataParts adds what a Metadata request implies: all topics if it names none, and their partitions.
func (n namer) metadataParts(r *kmsg.MetadataRequest, named []part) []part {
	if r.Topics == nil || (r.Version == 0 && len(r.Topics) == 0) {
		for t := range n.img.Topics() {
			named = append(named, part{topic: t.Name, partition: noPartition})
		}
	}
	all := slices.Clone(named)
	for _, p := range named {
		if t := n.img.Topic(p.topic); t != nil {
			for index := range t.Partitions {
				all = append(all, part{topic: t.Name, partition: index})
			}
		}
	}
	return all
}

// only returns a copy of a request with the parts that keep accepts, and reports whether it has any.
func (n namer) only(r kmsg.Request, keep func(part) bool) (_ kmsg.Request, left bool, _ error) {
	copied := kmsg.RequestForKey(r.Key())
	copied.SetVersion(r.GetVersion())
	if err := copied.ReadFrom(r.AppendTo(nil)); err != nil {
		return nil, false, err
	}
	return copied, n.prune(structOf(copied), wholeRequest, keep), nil
}

// merge adds the parts of one response to another of the same type. A topic or a group that both have keeps one entry.
func (n namer) merge(into, from reflect.Value) {
	for field, list := range lists(from) {
		target := into.FieldByName(field)
		for _, element := range list.Seq2() {
			if same := n.find(target, n.with(wholeRequest, element)); same.IsValid() && len(lists(element)) > 0 {
				n.merge(same, element)
			} else {
				target.Set(reflect.Append(target, element))
			}
		}
	}
}

// find returns the element of a list that names p, or the zero Value.
func (n namer) find(list reflect.Value, p part) reflect.Value {
	for _, element := range list.Seq2() {
		if n.with(wholeRequest, element) == p {
			return element
		}
	}
	return reflect.Value{}
}

func structOf(message any) reflect.Value { return reflect.ValueOf(message).Elem() }

// selectors reports whether the requests of an API can name a group, a topic and a partition.
func selectors(api kmsg.Key) (group, topic, partition bool) {
	r := api.Request()
	if r == nil {
		return false, false, false
	}
	t := reflect.TypeOf(r).Elem()
	group = hasField(t, append([]string{"ResourceName"}, groupFields...))
	topic = hasField(t, append([]string{"ResourceName", "TopicID"}, topicFields...))
	return group, topic, hasField(t, partitionFields) || api == kmsg.Metadata
}

// hasField reports whether a struct, or an element of its lists of parts, has one of the fields.
func hasField(t reflect.Type, names []string) bool {
	for f := range t.Fields() {
		nested := slices.Contains(listFields, f.Name) && f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct
		if slices.Contains(names, f.Name) || (nested && hasField(f.Type.Elem(), names)) {
			return true
		}
	}
	return false
}
