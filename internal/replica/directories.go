package replica

import (
	"context"
	"path"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A broker tells the controller which directory holds each replica (AssignReplicasToDirs). It assigns a
// replica that cannot serve to the LOST directory. The controller then moves leadership and takes the
// replica out of ISR and ELR, until the broker assigns it to a real directory again.

// fullDiskMemory is how long a replica counts as unusable after an append found the disk full.
const fullDiskMemory = 3 * time.Second

// A directoryReport is the last assignment that the controller accepted for a partition, and the
// metadata that it was based on. It is not repeated while the new image is on its way.
type directoryReport struct {
	directory kmeta.UUID
	meta      *metadata.Partition
}

// unusable reports whether the replica should be assigned to the LOST directory.
func (p *Partition) unusable(s *state, now time.Time) bool {
	switch {
	case s.duties.directory == reportLost:
		return true
	case len(s.meta.Replicas) == 1:
		return false
	case !s.healthy():
		return true
	}
	// The last in-sync replica stays, so that clients can read and delete records. keeps I21
	return (p.yieldsForSpace(s, now) || !p.whole(s)) && slices.ContainsFunc(s.meta.ISR, func(id int32) bool { return id != p.nodeID })
}

func (p *Partition) refusedLately(now time.Time) bool {
	refused := p.refusedAt.Load()
	return refused != nil && now.Sub(*refused) < fullDiskMemory
}

func (m *Manager) runDirectoryReports() {
	backoff := timing.Backoff{Max: 5 * time.Second}
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-m.directoriesDue:
		}
		if err := m.ReportDirectories(m.ctx); err == nil {
			backoff.Reset()
		} else if backoff.Wait(m.ctx, nil) {
			m.o.Log.Warn("AssignReplicasToDirs failed and is retried", "error", err)
			signal(m.directoriesDue)
		}
	}
}

// DirectoriesChanged runs ReportDirectories in the background until it succeeds.
func (m *Manager) DirectoriesChanged() { signal(m.directoriesDue) }

type directoryChange struct {
	partition *Partition
	directoryReport
}

func (c directoryChange) needsElection() bool {
	return c.meta.Leader < 0 && c.meta.Directory(c.partition.nodeID) == kmeta.LostDirectory
}

// ReportDirectories tells the controller of each replica whose directory differs from the metadata's.
func (m *Manager) ReportDirectories(ctx context.Context) error {
	select {
	case m.reporting <- struct{}{}:
		defer func() { <-m.reporting }()
	case <-ctx.Done():
		return ctx.Err()
	}
	due, held := m.directoryChanges()
	due = append(due, m.withoutRecordsElsewhere(ctx, held)...)
	for changes := range slices.Chunk(due, partitionsPerRequest) {
		if err := m.assignDirectories(ctx, changes); err != nil {
			return err
		}
		// Kafka's controller elects by the directories from before a request, so it takes a second one to elect a
		// replica that has come back.
		if slices.ContainsFunc(changes, directoryChange.needsElection) {
			if err := m.assignDirectories(ctx, changes); err != nil {
				return err
			}
		}
		for _, c := range changes {
			c.partition.reported = c.directoryReport
		}
	}
	return nil
}

// directoryChanges returns the assignments to report. Those in held may be reported only if no other replica has more records.
func (m *Manager) directoryChanges() (changes, held []directoryChange) {
	ids := m.directoryIDs()
	now := time.Now()
	for _, p := range m.known() {
		s := p.state.Load()
		want := directoryReport{meta: s.meta}
		switch {
		case s.gone:
		case p.unusable(s, now):
			want.directory = kmeta.LostDirectory
		case s.healthy():
			want.directory = ids[path.Dir(s.log.Dir())]
		}
		switch {
		case want.directory == (kmeta.UUID{}) || want.directory == s.meta.Directory(p.nodeID) || want == p.reported:
		case !m.reportHasEffect(s, want.directory):
		case want.directory != kmeta.LostDirectory && s.duties.directory == reportRealAfterSurvey:
			held = append(held, directoryChange{p, want})
		default:
			changes = append(changes, directoryChange{p, want})
		}
	}
	return changes, held
}

// directoryIDs returns the ids of the log directories by path.
func (m *Manager) directoryIDs() map[string]kmeta.UUID {
	ids := map[string]kmeta.UUID{}
	for _, d := range m.o.Logs.Dirs() {
		ids[path.Clean(d.Path)] = kmeta.UUID(d.ID)
	}
	return ids
}

func (m *Manager) assignDirectories(ctx context.Context, changes []directoryChange) error {
	req := kmsg.NewPtrAssignReplicasToDirsRequest()
	req.BrokerID, req.BrokerEpoch = m.o.NodeID, m.o.BrokerEpoch()
	topics := map[kmeta.UUID][]kmsg.AssignReplicasToDirsRequestDirectoryTopic{}
	for _, c := range changes {
		ask := kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{Partition: c.partition.tp.Partition}
		topics[c.directory] = append(topics[c.directory], kmsg.AssignReplicasToDirsRequestDirectoryTopic{
			TopicID:    c.partition.id,
			Partitions: []kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{ask},
		})
	}
	for id, list := range topics {
		req.Directories = append(req.Directories, kmsg.AssignReplicasToDirsRequestDirectory{ID: id, Topics: list})
	}
	resp, err := req.RequestWith(ctx, m.o.Controller)
	if err != nil {
		return err
	}
	// An error of a single partition means that it was deleted or moved, which the next image shows.
	return kerr.ErrorForCode(resp.ErrorCode)
}
