package simulation

import (
	"testing/synctest"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/metafiles"
)

// checkVoters compares the voters that each node uses with a plain reading of its snapshot and log. No disk may be slow.
func (s *schedule) checkVoters() {
	synctest.Wait()
	for _, id := range s.ids() {
		if s.node(id) == nil || s.node(id).Quorum().Err != nil {
			continue
		}
		log, err := metafiles.Read(s.hosts[id].fs, "data/"+storage.MetadataPartition.String())
		s.must(err)
		logged, err := log.Voters()
		s.must(err)
		used := s.node(id).Quorum().Voters
		if logged == nil && used.KRaftVersion == 0 {
			continue // they are those of the configuration
		}
		if got, want := metafiles.Describe(used.Members), metafiles.Describe(logged); got != want {
			s.t.Fatalf("SAFETY: node %d uses the voters %s, but its files give %s", id, got, want)
		}
	}
}
