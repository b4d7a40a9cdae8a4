package controller

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/metadata"
)

// checkTieringChange refuses remote storage for an internal topic. It also refuses to disable remote storage without
// remote.log.delete.on.disable, so that no remote data is given up by accident.
func checkTieringChange(topic string, before, after map[string]string) error {
	wasTiered, isTiered := metadata.IsTrue(before[metadata.TieredKey]), metadata.IsTrue(after[metadata.TieredKey])
	switch {
	case isTiered && internalTopics[topic].holds != "":
		return refuse(kerr.InvalidConfig, "An internal topic cannot use remote log storage.")
	case wasTiered && !isTiered && !metadata.IsTrue(after["remote.log.delete.on.disable"]):
		return refuse(kerr.InvalidConfig, "It is invalid to disable remote storage without deleting remote data. "+
			"If you want to keep the remote data and turn to read only, "+
			"please set `remote.storage.enable=true,remote.log.copy.disable=true`. "+
			"If you want to disable remote storage and delete all remote data, "+
			"please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.")
	}
	return nil
}

// chargeDeletion refuses to delete an internal topic that is needed, and then charges the deletion to the client's quota. The remote
// log metadata topic is needed while any topic is tiered, because it has the only list of the remote segments.
func (c *Controller) chargeDeletion(img *metadata.Image, m *mutator, t *metadata.Topic) error {
	if t.Name == metadata.RemoteLogMetadataTopic && len(img.TieredTopics()) > 0 {
		return refuse(kerr.InvalidRequest,
			t.Name+" cannot be deleted while a topic has remote.storage.enable=true: its remote segments would no longer be found.")
	}
	if err := c.checkInternal(img, kerr.InvalidRequest, t.Name, "Deleting"); err != nil {
		return err
	}
	return m.charge(len(t.Partitions))
}
