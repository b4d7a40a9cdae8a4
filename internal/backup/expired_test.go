package backup

import (
	"testing"
	"time"

	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/quiretest"
)

// keeps I14
func TestARestoreThatRetentionWouldUndoNeedsAChoice(t *testing.T) {
	for name, configs := range map[string][]string{
		"old": {"retention.ms=7200000"}, "exact": {"retention.ms=7200000", "retention.exact=true"},
		"large": {"retention.ms=-1", "retention.bytes=1"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				source, store := newSite(t, 1), Store{newMemory()}
				source.createTopic("t", 1, configs...)
				source.createTopic("young", 1, "retention.ms=86400000")
				source.createTopic("compacted", 1, "cleanup.policy=compact", "retention.ms=1")
				for _, topic := range []string{"t", "young", "compacted"} {
					source.fill(topic, 0, 3)
				}
				source.backUp(store)
				want := source.read("t")
				source.client.Close()
				source.Stop(1)
				time.Sleep(3 * time.Hour)

				target := newSite(t, 1,
					quiretest.With("log.retention.check.interval.ms", "1000"), quiretest.With("log.initial.task.delay.ms", "0"))
				_, err := NewPlan(t.Context(), target.cluster(), store, RestoreOptions{})
				fails(t, err, "delete records of: t. Add --keep-expired")
				target.restore(store, RestoreOptions{Expired: KeepExpired})
				target.restore(store, RestoreOptions{Expired: DropExpired, Topics: map[string]string{"t": "dropped"}})
				time.Sleep(time.Minute)
				same(t, "the kept records", target.read("t"), want)
				if name != "large" { // retention.bytes leaves the last segment
					same(t, "the dropped records", values(target.read("dropped")...), []string(nil))
				}
				ok(t, target.cluster().ReadConfigs(t.Context(), []string{"young"}, func(_ string, c transfer.TopicConfigs) {
					same(t, "the retention of another topic", c.Own["retention.ms"], "86400000")
				}))
			})
		})
	}
}
