package api

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestOldProducersAreNotToldThatACoordinatorLoads(t *testing.T) {
	for version, want := range []*kerr.Error{kerr.CoordinatorNotAvailable, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress} {
		if got := txnOffsetsCode(kerr.CoordinatorLoadInProgress.Code, int16(version)); got != want.Code {
			t.Errorf("version %d gets the code %d, want %v", version, got, want)
		}
	}
}
