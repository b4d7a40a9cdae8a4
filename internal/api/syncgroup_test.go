package api

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestSyncGroupTellsMembersToRejoinWhileTheCoordinatorLoads(t *testing.T) {
	for code, want := range map[*kerr.Error]*kerr.Error{
		kerr.CoordinatorLoadInProgress: kerr.RebalanceInProgress,
		kerr.NotCoordinator:            kerr.NotCoordinator,
	} {
		refused := syncResponse(5, nil, code)
		notWritten := syncResponse(5, &kmsg.SyncGroupResponse{ErrorCode: code.Code}, nil)
		if refused.ErrorCode != want.Code || notWritten.ErrorCode != want.Code {
			t.Errorf("%s: codes %d and %d, want %d", code.Message, refused.ErrorCode, notWritten.ErrorCode, want.Code)
		}
	}
}
