package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/command"
)

// compare is the second half of `quire backup verify --against-cluster`.
func (c *storeCommand) compare(ctx context.Context, cluster *backup.Cluster, m *backup.Manifest) error {
	results, err := c.store.Compare(ctx, cluster, m, c.transfer)
	if err != nil {
		return err
	}
	counts, records := map[backup.Outcome]int{}, int64(0)
	var replaced int64
	var absentTopics []string
	for _, r := range results {
		if r.Partition < 0 {
			absentTopics = append(absentTopics, r.Topic)
			continue
		}
		counts[r.Outcome]++
		records += r.Records
		replaced += r.Replaced
		switch r.Outcome {
		case backup.Different:
			c.say("%s-%d differs: %s.", r.Topic, r.Partition, r.Detail)
		case backup.Removed:
			c.say("%s-%d is not fully compared: %s.", r.Topic, r.Partition, r.Detail)
		case backup.Unknown, backup.Absent:
			c.say("%s-%d is not compared: %s.", r.Topic, r.Partition, r.Detail)
		}
	}
	if len(absentTopics) > 0 {
		c.say("These topics are not in the backup, and are not compared: %s.", units.Some(absentTopics))
	}
	if replaced > 0 {
		c.say("Compaction has replaced %s of the backup by later ones with the same key.", command.Count(replaced, "record"))
	}
	total := count(len(results)-len(absentTopics), "partition")
	absent := counts[backup.Absent] > 0 || len(absentTopics) > 0
	switch {
	case counts[backup.Different] > 0:
		return fmt.Errorf("the backup differs from the cluster in %d of %s. If the cluster is right, run quire backup create --full",
			counts[backup.Different], total)
	case counts[backup.Unknown] > 0:
		return fmt.Errorf("%d of %s could not be compared", counts[backup.Unknown], total)
	case records == 0 && (counts[backup.Removed] > 0 || replaced > 0):
		return errors.New("the cluster has none of the backup's records, so nothing was compared")
	case len(absentTopics) > 0 && len(m.Topics) == 0:
		return errors.New("the backup has none of the cluster's topics, so nothing was compared")
	case counts[backup.Removed] > 0:
		c.say("Found no difference in %s. The cluster no longer has all records of %d of %s, and those were not compared.",
			command.Count(records, "record"), counts[backup.Removed], total)
	case absent:
		c.say("Found no difference in %s. What only the cluster has was not compared.", command.Count(records, "record"))
	default:
		c.say("The backup equals the cluster up to its point: %s in %s.", command.Count(records, "record"), total)
	}
	return nil
}
