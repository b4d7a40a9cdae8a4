package javacompat

import (
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
)

func TestNameTransactionStatus(t *testing.T) {
	for status, want := range map[int8]string{0: "Empty", 4: "CompleteCommit", 7: "PrepareEpochFence", 42: "42", -1: "-1"} {
		v := &kmeta.TransactionLogValue{TransactionStatus: status}
		if got := string(NameTransactionStatus(kmeta.AppendDumpJSON(nil, v, 1), v)); !strings.Contains(got, `,"transactionStatus":"`+want+`",`) {
			t.Errorf("status %d: %s", status, got)
		}
	}
}
