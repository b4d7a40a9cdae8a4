package simulation

import (
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/transfer"
)

// topicNames returns the application's topics that exist.
func (a *application) topicNames() []string {
	return slices.AppendSeq([]string{outputTopic}, maps.Keys(byTopic(a.inputPartitions())))
}

// checkBackups checks that each backup's group offsets agree with its output, and restores the last with its groups.
func (a *application) checkBackups(b backups, all []*backup.Manifest) {
	final := a.outputLogs(outputTopic)
	for _, m := range all {
		if m.Point != transfer.Paused {
			a.violation("backup %s has the point %q, although every broker can pause commits", m.ID, m.Point)
		}
		logs := make([][]stored, outputPartitions)
		output := withTopics(m, []string{outputTopic}).Topics[0]
		for i, log := range final {
			logs[i] = slices.DeleteFunc(slices.Clone(log), func(s stored) bool { return s.offset >= output.Partitions[i].End })
		}
		processed, offsets := a.processed("backup "+m.ID, logs, true), applicationOffsets(m)
		for _, t := range withTopics(m, a.mix.inputs).Topics {
			for _, in := range a.partitionsOf(t.Name) {
				a.checkResumes("backup "+m.ID, in, offsets[in], processed[in])
			}
		}
	}
	a.checkRestore(b, all[len(all)-1])
}

func applicationOffsets(m *backup.Manifest) map[topicPartition]int64 {
	offsets := map[topicPartition]int64{}
	for _, g := range m.Groups {
		if g.Name == applicationGroup {
			for _, o := range g.Offsets {
				offsets[topicPartition{o.Topic, o.Partition}] = o.Offset
			}
		}
	}
	return offsets
}

// checkRestore reads the restored offsets and the restored output as the application would. It then deletes the group.
func (a *application) checkRestore(b backups, m *backup.Manifest) {
	a.await("the application's group is empty", func() bool {
		members, err := a.describeGroup()
		return err == nil && len(members) == 0
	})
	if err := b.restoreTopics(a.t.Context(), m.Topics, backup.RestoreOptions{Backup: m.ID}); err != nil {
		a.t.Fatalf("LIVENESS: the application cannot be restored: %v", err)
	}
	what := "restored from " + m.ID
	processed := a.processed(what, a.outputLogs(outputTopic+restoredSuffix), true)
	for _, t := range withTopics(m, a.mix.inputs).Topics {
		for in, offset := range a.awaitOffsets(a.partitionsOf(t.Name + restoredSuffix)) {
			a.checkResumes(what, in, offset, processed[topicPartition{t.Name, in.partition}])
		}
	}
	a.await("the application's group is deleted", func() bool {
		err := a.deleteGroup(applicationGroup)
		return err == nil || errors.Is(err, kerr.GroupIDNotFound)
	})
	for in, offset := range a.awaitOffsets(a.inputPartitions()) {
		if offset != 0 {
			a.violation("the deleted group has offset %d for %v", offset, in)
		}
	}
}
