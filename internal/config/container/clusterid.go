package container

import (
	"cmp"
	"strings"

	"github.com/quire-log/quire/internal/config"
)

// sharedClusterID is the default of apache/kafka. The first controllers of a cluster must have the same id before they can
// reach each other, so none of them can draw one.
const sharedClusterID = "5L6g3nShT-eMCtK--X86sw"

// setClusterID takes the id that the container was given, or else that of its volume, or else a default.
func (c *Config) setClusterID() {
	c.GivenID = strings.TrimSpace(c.env["CLUSTER_ID"])
	c.ClusterID = cmp.Or(c.GivenID, c.defaultClusterID())
	if strings.ContainsAny(c.ClusterID, `"'`) {
		const quoted = " contains quotes, which become part of the id; docker run --env-file does not remove them"
		c.Warnings = append(c.Warnings, c.spelling("CLUSTER_ID")+quoted)
	}
	if c.idIsForNew || c.GivenID == "" {
		c.KeepStoredID()
	}
}

// defaultClusterID is "" for a container that is a whole cluster. It must draw an id, because backups and mirrors tell clusters
// apart by their ids.
func (c *Config) defaultClusterID() string {
	if (config.Layers{Static: config.Complete(c.Effective())}).Clustered() || len(c.Voters) > 1 {
		return sharedClusterID
	}
	return ""
}

// KeepStoredID makes the cluster id that of the log directories, if they have one.
func (c *Config) KeepStoredID() {
	stored := c.storedID()
	if c.GivenID != "" && stored != "" && stored != c.GivenID {
		c.Warnings = append(c.Warnings, c.spelling("CLUSTER_ID")+" is ignored: the volume has another cluster id")
	}
	c.ClusterID = cmp.Or(stored, c.ClusterID)
}
