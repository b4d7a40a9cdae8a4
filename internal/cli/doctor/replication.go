package doctor

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/config"
)

const replicationAdvice = "lower the replication factor, or add brokers"

// replication reports replication settings that the cluster cannot meet, or that put its internal topics at risk.
func (d *doctor) replication(meta *kmsg.MetadataResponse, registered int, brokerConfigs []map[string]string, topicConfigs map[string]map[string]string) {
	var internal, unmet []string
	for _, t := range meta.Topics {
		if t.Topic == nil || !t.IsInternal {
			continue
		}
		name := *t.Topic
		internal = append(internal, name)
		fewest := registered
		for _, p := range t.Partitions {
			fewest = min(fewest, len(p.Replicas))
		}
		switch few := findings.InternalTopic(name, fewest, registered); {
		case len(few) > 0 && !d.replicasReported:
			d.warn(few[0].Subject, few[0].Fix, "%s", few[0].Text)
		case fewest >= config.ReplicasMax && topicConfigs[name]["min.insync.replicas"] == "1":
			d.warn("config", "with three replicas, run quire topic config "+name+" min.insync.replicas=2",
				"%s has min.insync.replicas=1: while its followers are down, one lost disk can lose acknowledged commits", name)
		}
	}
	for _, settings := range brokerConfigs {
		unmet = append(unmet, config.UnmetReplication(settings, registered, internal...)...)
	}
	slices.Sort(unmet)
	for _, text := range slices.Compact(unmet) {
		d.problem("config", replicationAdvice, "%s", text)
	}
}
