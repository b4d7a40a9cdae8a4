package metadata

import (
	"reflect"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/testing/must"
)

func withState(t *testing.T, img *Image, configs ...StateConfig) *Image {
	var recs []kmeta.Record
	for _, c := range configs {
		recs = append(recs, c.Record())
	}
	img, _, err := NewReplayer(img).Replay(recs, img.Offset()+Offset(len(recs)), 1)
	must.Succeed(t, err)
	return img
}

// The texts are those that release 0.3.0 stores. keeps I5
func TestStateFormats(t *testing.T) {
	id := kmeta.UUID{15: 7}
	recovery := Recovery{Start: 9, FromEpoch: 2, FromEnd: 5, Voters: map[int32]string{1: "a:1"}}
	recovered, err := RecoveryConfig(recovery)
	must.Succeed(t, err)
	former := []FormerBroker{{ID: 4, Directories: []kmeta.UUID{id}}, {ID: 5}}
	original := Original{Name: "a.b", ID: id, DeadLetters: true, Shared: true} // since 0.9.0
	img := Empty()
	for c, want := range map[StateConfig]string{
		RebalanceConfig(true):                             "true",
		ThrottleConfig(100):                               "100",
		DecommissionConfig(3, 1):                          "3,1",
		MaintenanceConfig(2):                              "2",
		ReplicationConfig(map[string]int{"t": 2, "*": 3}): "*:3,t:2",
		MovesConfig([]BalancerMove{{&Topic{ID: id}, 6, []int32{2, 1}}}): "AAAAAAAAAAAAAAAAAAAABw:6:2:1",
		DecommissionedConfig(former...):                                 "4:AAAAAAAAAAAAAAAAAAAABw,5",
		recovered:                                                       `{"start":9,"from_epoch":2,"from_end":5,"voters":{"1":"a:1"}}`,
		LastBackupConfig(time.UnixMilli(8)):                             "8",
		original.Config(id):                                             "AAAAAAAAAAAAAAAAAAAABw shared dead-letters",
	} {
		if c.Value != want {
			t.Errorf("%s=%s, want %s", c.Key, c.Value, want)
		}
		img = withState(t, img, c)
	}
	want := &clusterState{
		operations: Operations{
			Rebalance: true, Throttle: 100, Decommission: []int32{3, 1}, Maintenance: []int32{2},
			Replication: map[string]int{"t": 2, "*": 3},
		},
		moves: []storedMove{{id, 6, []int32{2, 1}}}, hasMoves: true, former: former, recovery: recovery, lastBackupMs: 8, hasBackup: true,
		originals: map[kmeta.UUID][]Original{id: {original}},
	}
	img.Operations().Maintenance[0] = 0 // the results are copies
	clear(img.Operations().Replication)
	clear(img.Recovery().Voters)
	if !reflect.DeepEqual(img.state, want) {
		t.Errorf("parsed %+v, want %+v", img.state, want)
	}
}

func TestMalformedStateIsLeftOut(t *testing.T) {
	img := Empty()
	for _, key := range []string{DecommissionKey, ReplicationKey, ThrottleKey, MovesKey, DecommissionedKey, RecoveryKey, LastBackupKey} {
		img = withState(t, img, StateConfig{key, "hello"})
	}
	img = withState(t, img, StateConfig{MaintenanceKey, " 2, x,,-1"})
	img = withState(t, img, StateConfig{OriginalPrefix + "no id.t", "hello"})
	want := &clusterState{operations: Operations{Maintenance: []int32{2}}, hasMoves: true, originals: map[kmeta.UUID][]Original{}}
	if !reflect.DeepEqual(img.state, want) {
		t.Errorf("parsed %+v, want %+v", img.state, want)
	}
}

func TestStateEndsWithItsLastConfig(t *testing.T) {
	running := withState(t, Empty(), RebalanceConfig(true))
	ended := withState(t, running, StateConfig{Key: RebalanceKey})
	if !running.Balancing() || ended.Balancing() {
		t.Errorf("balancing: %v, then %v", running.Balancing(), ended.Balancing())
	}
}
