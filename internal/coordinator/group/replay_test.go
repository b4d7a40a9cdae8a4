package group

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
)

// restartWithout loads a log that lacks some tombstones, as a load does when compaction overtakes it.
func (w *world) restartWithout(lost func(kmeta.Key) bool) {
	w.log = slices.DeleteFunc(w.log, func(e Entry) bool {
		key, value, err := e.Decode()
		if err != nil {
			w.t.Fatal(err)
		}
		return value == nil && lost(key)
	})
	w.restart()
}

func isKey[K kmeta.Key](key kmeta.Key) bool {
	_, is := key.(K)
	return is
}

func TestTheTombstoneOfAMemberImpliesThoseBeforeIt(t *testing.T) {
	w := newWorld(t)
	w.settle(w.consumer("g", "gone", subscribe("orders")))
	w.heartbeat("g", "gone", -1)
	w.restartWithout(func(key kmeta.Key) bool { return !isKey[*kmeta.ConsumerGroupMemberMetadataKey](key) })
	w.want("state", w.s.ConsumerGroupDescribe(w.now, "g").State, "Empty")
	w.want("partitions", w.settle(w.consumer("g", "new", subscribe("orders"))), "new orders[0 1 2 3]")
}

func TestALoadKeepsOnlyTheLastTypeOfAGroup(t *testing.T) {
	t.Run("upgrade", func(t *testing.T) {
		w := newWorld(t)
		w.formWith([]*joiner{w.classicConsumer("0")}, ordersAssignment(nil, 0, 1, 2, 3))
		m := w.consumer("g", "new", subscribe("orders"), instance("0"))
		m.beat()
		w.restartWithout(isKey[*kmeta.GroupMetadataKey])
		written := len(w.log)
		w.pass(20 * time.Second)
		w.want("records of the classic group", w.lines(written), "")
		w.want("heartbeat", m.beat(), 0)
	})
	t.Run("downgrade", func(t *testing.T) {
		w := newWorld(t)
		w.settle(w.consumer("g", "new", subscribe("orders")))
		old := w.classicConsumer("").enter().sendSync(nil)
		w.heartbeat("g", "new", -1)
		everything := func(kmeta.Key) bool { return true }
		w.restartWithout(everything)
		w.want("type", w.groupType(), "classic")

		old.leave(5)
		w.do(w.s.DeleteGroup(w.now, "g", func(code int16) { w.want("DeleteGroups", code, 0) }))
		w.restart()
		w.want("groups after a deletion", len(w.s.ListGroups(w.now, &kmsg.ListGroupsRequest{})), 0)
	})
}
