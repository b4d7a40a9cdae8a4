package erase

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// unreached names the copies of a topic that the metadata knows of, and that no broker can erase from.
func unreached(img *metadata.Image, topicID kmeta.UUID) (all []string) {
	if last, exists := img.LastBackup(); exists {
		const text = "Any backup from before the erasure, until it is pruned. The latest backup is from %s."
		all = append(all, fmt.Sprintf(text, last.UTC().Format(time.RFC3339)))
	}
	m := img.Mirror(img.TopicByID(topicID))
	switch {
	case m.State.IsCopy():
		all = append(all, fmt.Sprintf("Its original in cluster %s. Erase the keys there, unless the request has come from there.",
			m.Cluster))
	case m.State == private.Moved:
		all = append(all, fmt.Sprintf("Its successor in cluster %s. Erase the keys there too.", m.Cluster))
	case m.State == private.Promoted:
		const text = "The topic in cluster %s, from which it was copied. A mirror into that cluster erases the keys there."
		all = append(all, fmt.Sprintf(text, m.Cluster))
	}
	return append(all, standbys(img, m.Cluster)...)
}

// standbys names the clusters into which a mirror has run from this one, but for one that is named already.
func standbys(img *metadata.Image, named string) (all []string) {
	const text = "Any copy in the standby at %[1]s (cluster %[2]s). It has the keys until its mirror has passed the request on, " +
		"and a failover does not wait for that. Check that quire erase status --bootstrap-server %[1]s lists the request, and succeeds."
	for key, address := range img.Configs(metadata.BrokerResource, "") {
		if cluster, found := strings.CutPrefix(key, metadata.StandbyPrefix); found && cluster != named {
			all = append(all, fmt.Sprintf(text, address, cluster))
		}
	}
	slices.Sort(all)
	return all
}
