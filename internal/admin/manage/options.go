package manage

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
)

// TopicOption returns the row of a topic config, or an error that suggests one.
func TopicOption(key string) (*config.Option, error) {
	o, ok := config.Lookup(config.Topic(), key)
	if ok {
		return o, nil
	}
	switch key {
	case "partitions", "num.partitions":
		return nil, fmt.Errorf("no topic config %q; use --partitions for a new topic, and quire topic add-partitions later", key)
	case "replicas", "replication.factor":
		return nil, fmt.Errorf("no topic config %q; use --replication-factor for a new topic, and quire topic set-replication later", key)
	}
	near := config.Nearest(config.Topic(), key)
	if _, ok := config.Lookup(config.Topic(), key+".ms"); ok {
		near = key + ".ms"
	}
	if near != "" {
		return nil, fmt.Errorf("no topic config %q; did you mean %s?", key, near)
	}
	return nil, fmt.Errorf("no topic config %q; quire topic config TOPIC lists them", key)
}

// GroupConfigKeys lists the configs of groups.
func GroupConfigKeys() (keys []string) {
	for _, o := range config.Group() {
		keys = append(keys, o.Key)
	}
	return keys
}

// GroupOption is TopicOption for a group.
func GroupOption(key string) (*config.Option, error) {
	if o, ok := config.Lookup(config.Group(), key); ok {
		return o, nil
	}
	hint := cmp.Or(DidYouMean(GroupConfigKeys(), key), "; quire group config GROUP lists them")
	return nil, fmt.Errorf("no group config %q%s", key, hint)
}

// ClusterOption is TopicOption for a broker config that can be set for the whole cluster.
func ClusterOption(key string) (*config.Option, error) {
	switch o, ok := config.BrokerOption(key); {
	case !ok:
		var names []string
		for _, o := range config.Broker() {
			names = append(names, o.Key)
		}
		return nil, fmt.Errorf("no broker config %q%s", key, DidYouMean(names, key))
	case o.Mode == config.ReadOnly:
		return nil, fmt.Errorf("%s cannot change while a node runs: set it in each node's file, and restart them", key)
	case metadata.IsState(key):
		return nil, fmt.Errorf("%s belongs to the commands of quire cluster", key)
	default:
		return o, nil
	}
}

// OnlyQuireHas reports whether other brokers lack a config. Confluent's have those that bear its name.
func OnlyQuireHas(o *config.Option) bool { return o.Own && !strings.HasPrefix(o.Key, "confluent.") }

// DidYouMean returns the end of an error about an unknown word: "; did you mean NAME?", or "" if no name is near.
func DidYouMean(names []string, word string) string {
	table := make([]config.Option, len(names))
	for i, name := range names {
		table[i].Key = name
	}
	if near := config.Nearest(table, word); near != "" {
		return "; did you mean " + near + "?"
	}
	return ""
}
