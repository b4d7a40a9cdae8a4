package findings

import (
	"fmt"
	"strings"
	"testing"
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
