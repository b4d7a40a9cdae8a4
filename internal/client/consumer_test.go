package client

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/record"
)

func TestAPartOfABatchIsReportedAsDamage(t *testing.T) {
	cut := &kmsg.FetchResponseTopicPartition{RecordBatches: record.AppendGap(nil, 1)[:record.HeaderSize-1]}
	p, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, cut, kgo.DefaultDecompressor(), nil)
	if err := WithoutAdvice(p.Err); err == nil || !strings.Contains(err.Error(), "may be damaged") {
		t.Errorf("the error is %v", err)
	}
}
