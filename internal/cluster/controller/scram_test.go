package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAUserWhoIsNamedTwiceGetsTheErrorOfTheFirstChange(t *testing.T) {
	s := newSite(t)
	s.start()
	for mechanism, want := range map[int8]*kerr.Error{1: kerr.DuplicateResource, 10: kerr.UnsupportedSaslMechanism} {
		change := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: "ann", Mechanism: mechanism, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: []byte("password"),
		}
		req := &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{change, change}}
		results := s.AlterScramCredentials(t.Context(), req).Results
		if len(results) != 1 || results[0].ErrorCode != want.Code || s.Image().ScramCredential("ann", mechanism) != nil {
			t.Errorf("mechanism %d: %+v, want %v and no credential", mechanism, results, want)
		}
	}
}
