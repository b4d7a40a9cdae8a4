package backup

import (
	"bytes"
	"testing"
	"time"
)

func (m *memory) has(text string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, content := range m.objects {
		if bytes.Contains(content, []byte(text)) {
			return true
		}
	}
	return false
}

// keeps I15
func TestAPruneRemovesErasedAndDeletedRecords(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, target, m := newSite(t, 1), newSite(t, 1), newMemory()
		store := Store{m}
		for topic, records := range map[string][]string{
			"t": {"ann=erased", "bob=stays"}, "trimmed": {"a=expired", "a=second", "a=third"},
			"deleted": {"a=dropped"}, "idle": {"a=stays"},
		} {
			s.createTopic(topic, 1)
			produce(t, s.client, topic, 0, records...)
		}
		same(t, "the packs", len(s.backUp(store).Packs), 1)
		closed := RestoreOptions{KeepClosed: true, Topics: map[string]string{"trimmed": "", "idle": ""}}
		target.restore(store, closed)
		s.eraseKey("1", "ann")
		s.trim("trimmed", 0, 1)
		s.deleteTopic("deleted")
		time.Sleep(5 * time.Second)
		s.backUp(store)
		for _, topic := range target.restore(store, closed).Topics {
			same(t, "the action for a restore of "+topic.Name+" that has begun", topic.Action, ContinueTopic)
		}
		s.trim("trimmed", 0, 2)
		rewritten, err := Create(t.Context(), s.cluster(), store, CreateOptions{AcceptLoss: true})
		ok(t, err)
		same(t, "the packs of an idle cluster", s.backUp(store).Packs, rewritten.Packs)
		ok(t, prune(t.Context(), store))
		for text, want := range map[string]bool{"erased": false, "expired": false, "second": false, "dropped": false, "third": true} {
			same(t, "whether the store has "+text, m.has(text), want)
		}
		checkGood(t, store)
		for _, topic := range []string{"t", "trimmed", "idle"} {
			same(t, topic, target.copyOf(store, "", topic), s.read(topic))
		}
	})
}

// keeps I16
func TestAnOlderBackupBringsNoErasedKeyToAnotherCluster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, target, store := newSite(t, 1), newSite(t, 1), Store{newMemory()}
		s.createTopic("t", 1)
		s.createTopic("other", 1)
		produce(t, s.client, "t", 0, "ann=1", "bob=2")
		older := s.backUp(store)
		s.eraseKey("1", "ann")
		produce(t, s.client, "t", 0, "ann=returned")
		newer := s.backUp(store)
		_, err := Create(t.Context(), s.cluster(), store, CreateOptions{Topics: []string{"other"}})
		ok(t, err)
		same(t, "the older backup", values(target.copyOf(store, older.ID, "t")...), []string{"bob=2"})
		same(t, "the newer backup", values(target.copyOf(store, newer.ID, "t")...), []string{"bob=2", "ann=returned"})
	})
}
