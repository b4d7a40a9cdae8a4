package findings

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestRedundancy(t *testing.T) {
	for i, q := range []struct {
		got  []Finding
		want string
	}{
		{InternalTopic("t", 1, 1), "[]"},
		{InternalTopic("t", 3, 5), "[]"},
		{InternalTopic("t", 1, 2), "set-replication t 2"},
		{InternalTopic("t", 2, 5), "set-replication t 3"},
		{Voters(1, nil, map[string]int{"a": 1}), "[]"},
		{Voters(3, []int32{4}, map[string]int{"a": 1, "b": 1, "c": 1}), "[]"},
		{Voters(2, nil, nil), "two voters"},
		{Voters(1, []int32{2, 3}, nil), "2 and 3 are observers"},
		{Voters(3, nil, map[string]int{"a": 2, "b": 1}), "are on a"},
	} {
		if !strings.Contains(fmt.Sprint(q.got), q.want) {
			t.Errorf("case %d: %v, want %s", i, q.got, q.want)
		}
	}
}

func TestLimits(t *testing.T) {
	own := metadata.RangeOf(private.RulesFeature)
	quire := func(id int32) kmeta.Record {
		features := []kmeta.Feature{{Name: own.Name, MinSupportedVersion: own.Min, MaxSupportedVersion: own.Max}}
		return &kmeta.RegisterBrokerRecord{BrokerID: id, Features: features}
	}
	for _, c := range []struct {
		level int16
		nodes []kmeta.Record
		want  string
	}{
		{17, []kmeta.Record{quire(1), quire(2)}, "[]"},
		{17, []kmeta.Record{quire(1)}, "[]"},
		{14, nil, "[]"},
		{14, []kmeta.Record{quire(1)}, "a crash can undo a DeleteRecords"},
		{14, []kmeta.Record{quire(1), quire(2)}, "metadata.version is 3.6-IV2, below 3.7-IV2"},
		{17, []kmeta.Record{quire(1), &kmeta.RegisterBrokerRecord{BrokerID: 2}}, "as node 2"},
		{17, []kmeta.Record{quire(1), quire(2), &kmeta.RegisterControllerRecord{ControllerID: 9}}, "as node 9"},
		{17, []kmeta.Record{quire(1), quire(2), &kmeta.RegisterControllerRecord{ControllerID: 8}}, "[]"},
	} {
		img, _, err := metadata.NewReplayer(metadata.Empty()).Replay(append(metadata.BootstrapRecordsAt(c.level, nil), c.nodes...), 9, 1)
		must.Succeed(t, err)
		if got := fmt.Sprint(Limits(img, []int32{9})); !strings.Contains(got, c.want) {
			t.Errorf("%s, want %s", got, c.want)
		}
	}
}
