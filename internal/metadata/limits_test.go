package metadata

import (
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestLimitsLastUntilANodeWithoutThemRegisters(t *testing.T) {
	after := func(img *Image, records ...kmeta.Record) (*Image, *Partition) {
		next, _, err := NewReplayer(img).Replay(records, img.Offset()+Offset(len(records)), 1)
		must.Succeed(t, err)
		return next, next.Topic("t").Partitions[0]
	}
	id, want := kmeta.UUID{1}, private.LogLimits{Start: 3, Cause: "retention.ms", CompactedTo: 9, PurgedTo: 5}
	created := &kmeta.PartitionRecord{TopicID: id, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1, PartitionEpoch: 4}
	img, p := after(Empty(), &kmeta.TopicRecord{Name: "t", TopicID: id}, created)
	change := func() *kmeta.PartitionChangeRecord {
		r := kmeta.NewPartitionChangeRecord()
		r.TopicID = id
		return r
	}
	for range 2 {
		raise := change()
		p.StateLimits(raise, want)
		img, p = after(img, raise)
	}
	if _, restored := after(Empty(), img.Records()...); *restored.limits != *p.limits || p.ISREpoch() != 4 || p.PartitionEpoch != 6 {
		t.Errorf("the limits are %+v, and in a snapshot %+v", p.limits, restored.limits)
	}
	img, p = after(img, change(), &kmeta.RegisterBrokerRecord{Features: featuresToRecord(SupportedFeatures(private.RulesFeature))})
	if got, _ := p.Limits(); got != want || p.ISREpoch() != 7 {
		t.Errorf("after another change, the limits are %+v and the ISR's epoch is %d", got, p.ISREpoch())
	}
	for _, older := range []kmeta.Record{&kmeta.RegisterBrokerRecord{BrokerID: 2}, &kmeta.RegisterControllerRecord{}} {
		if _, p := after(img, older); p.limits != nil {
			t.Errorf("the limits outlast a %s without the feature", older.TypeName())
		}
	}
}

func FuzzLimitsTag(f *testing.F) {
	f.Add((&storedLimits{LogLimits: private.LogLimits{Start: 1, Cause: "retention.ms"}}).tag().Data)
	f.Fuzz(func(t *testing.T, data []byte) {
		if l := limitsAfter(nil, []kmeta.Tag{{Num: private.LimitsTag, Data: data}}); l != nil {
			if again := limitsAfter(nil, []kmeta.Tag{l.tag()}); *again != *l {
				t.Errorf("%+v is read back as %+v", l, again)
			}
		}
	})
}
