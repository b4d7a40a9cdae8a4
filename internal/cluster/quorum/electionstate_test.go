package quorum

import (
	"testing"
)

func TestQuorumStateBytes(t *testing.T) {
	for _, text := range []string{
		`{"clusterId":"","leaderId":3,"leaderEpoch":12,"votedId":-1,"appliedOffset":0,"currentVoters":[{"voterId":1},{"voterId":2},{"voterId":3}],"data_version":0}`,
		`{"leaderId":3,"leaderEpoch":12,"votedId":-1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}`,
	} {
		q, err := decodeElectionState([]byte(text))
		if err != nil || string(q.encode()) != text {
			t.Errorf("%s became %s, %v", text, q.encode(), err)
		}
	}
	for _, text := range []string{"", "{}", `{"leaderId":1}`, `{"leaderId":1,"leaderEpoch":-1}`, "\x00\x00"} {
		if q, err := decodeElectionState([]byte(text)); err == nil {
			t.Errorf("%q was read as %+v", text, q)
		}
	}
}
