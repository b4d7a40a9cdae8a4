package offsets

import (
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestATopicNameGoesWithItsLastOffset(t *testing.T) {
	s := NewStore(&core.Env{}, &Config{})
	committed, pending, key := s.NewGroup("committed"), s.NewGroup("pending"), &Key{topic: []byte("t")}
	commit := core.Record{Key: []byte{0, 0}, Value: make([]byte, 2+8+2+8)} // the first version, with all fields zero
	must.Succeed(t, committed.Replay(key, &core.Entry{Record: commit}))
	must.Succeed(t, pending.Replay(key, &core.Entry{Record: commit, Producer: &core.Producer{ID: 1}}))

	must.Succeed(t, committed.Replay(key, &core.Entry{}))
	if got := s.TopicDeleted(&metadata.Topic{Name: "t"}); !slices.Equal(got, []string{"pending"}) {
		t.Errorf("the topic is held by %v", got)
	}
	s.ReplayMarker(1, false, func(string) {})
	if len(s.topics) > 0 {
		t.Errorf("the store keeps %v", s.topics)
	}
}
