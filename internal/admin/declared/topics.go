package declared

import (
	"strconv"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/transfer"
)

const (
	retentionKey = "retention.ms"
	policyKey    = "cleanup.policy"
)

// IsInternal reports whether a topic belongs to the cluster itself, so that no file can declare it.
func IsInternal(topic string) bool {
	return transfer.IsInternal(topic) || topic == schemaregistry.Topic
}

func (r *reader) topic(f field) {
	if err := controller.CheckTopicName(f.name); err != nil {
		r.problemf(f, "%v", err)
	} else if IsInternal(f.name) {
		r.problemf(f, "%s is an internal topic, which the cluster manages itself", f.name)
	}
	if _, isKey := findKey(topicKeys, f.name); isKey && f.isNull() {
		r.problemf(f, "%s would be a topic: indent it further or, if it is one, write %[1]s: {}", f.name)
	}
	ref, members := Ref{Kind: TopicKind, Name: f.name}, r.object(f, "a topic", topicKeys)
	t := Topic{
		Partitions: int32(r.count(members["partitions"], 32)), Replicas: int16(r.count(members["replicas"], 16)),
		Configs: Configs{}, Absent: r.isAbsent(members),
	}
	for _, key := range []string{"partitions", "replicas"} {
		if members[key].isSet() {
			r.set.places[ref.With(key)] = r.placeOf(members[key])
		}
	}
	if retention := members["retention"]; retention.isSet() {
		if n, err := strconv.ParseInt(retention.value.Value, 10, 64); err == nil && n != -1 {
			r.problemf(retention, "retention needs a unit, such as %dd or %[1]dh", n)
		} else if value, ok := r.config(retention, TopicKind, retentionKey); ok {
			r.setConfig(retention, ref.With(retentionKey), value, t.Configs)
		}
	}
	if compact := members["compact"]; compact.isSet() {
		r.setConfig(compact, ref.With(policyKey), new(policy(r.isOn(compact), t.Configs[retentionKey] != nil)), t.Configs)
	}
	if configs := members["configs"]; configs.isSet() {
		r.configs(configs, ref, t.Configs)
	}
	declare(r, f, ref, r.set.Topics, t)
}

// policy is the cleanup.policy that the keys compact and retention mean together.
func policy(compact, hasRetention bool) string {
	switch {
	case !compact:
		return "delete"
	case hasRetention:
		return "compact,delete"
	}
	return "compact"
}
