package doctor

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
)

// brokerHealth looks for states in which a running broker refuses or stalls clients. settings are the broker's configs.
func (d *doctor) brokerHealth(ctx context.Context, a *client.Admin, meta *kmsg.MetadataResponse, broker int32, settings map[string]string) {
	layers := config.Layers{Static: settings}
	if !layers.Of("log.cleaner.enable").Bool() || layers.Of("log.cleaner.threads").Int64() == 0 {
		d.warn("config", "check log.cleaner.enable and log.cleaner.threads", "broker %d: the log cleaner is off, so compacted topics grow without limit", broker)
	}
	d.brokerDirs(ctx, a, broker, layers.Of("disk.watermark.bytes").Int64())
	if !d.hasFindings {
		d.openTransactions(ctx, a, meta, broker, layers.Of("transaction.max.timeout.ms").Duration(time.Millisecond))
	}
}

func (d *doctor) brokerDirs(ctx context.Context, a *client.Admin, broker int32, watermark int64) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{} // directories only
	resp, err := client.CallBroker[*kmsg.DescribeLogDirsResponse](ctx, a, "describeLogDirs", broker, req)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		d.unchecked("directory", "", "the log directories of broker %d: %s", broker, whyNot(err, "Describe on the cluster"))
		return
	}
	for _, dir := range resp.Dirs {
		name := directoryName(dir.Dir, broker)
		switch {
		case d.reportedDirs[name]:
		case dir.ErrorCode != 0:
			d.problem("directory", "the broker's log names the I/O error", "%s is offline", name)
		case dir.TotalBytes > 0:
			d.freeSpace(name, dir.UsableBytes, dir.TotalBytes, watermark)
		}
	}
}

func directoryName(path string, broker int32) string {
	return fmt.Sprintf("%s on broker %d", path, broker)
}

// openTransactions reports transactions whose last record is older than limit: they stall read_committed consumers.
func (d *doctor) openTransactions(ctx context.Context, a *client.Admin, meta *kmsg.MetadataResponse, broker int32, limit time.Duration) {
	req := kmsg.NewPtrDescribeProducersRequest()
	for _, t := range meta.Topics {
		var led []int32
		for _, p := range t.Partitions {
			if p.Leader == broker {
				led = append(led, p.Partition)
			}
		}
		if t.Topic != nil && led != nil {
			req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: *t.Topic, Partitions: led})
		}
	}
	if len(req.Topics) == 0 {
		return
	}
	resp, err := client.CallBroker[*kmsg.DescribeProducersResponse](ctx, a, "describeProducers", broker, req)
	if err != nil {
		d.unchecked("producers", "", "the open transactions on broker %d: %v", broker, err)
		return
	}
	var skipped int64
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				skipped++
				err = kerr.ErrorForCode(p.ErrorCode)
			}
			for _, producer := range p.ActiveProducers {
				if producer.CurrentTxnStartOffset >= 0 && time.Since(time.UnixMilli(producer.LastTimestamp)) > limit {
					d.warn("producers", "run kafka-transactions find-hanging", "%s-%d: a transaction older than transaction.max.timeout.ms holds read_committed consumers at offset %d",
						t.Topic, p.Partition, producer.CurrentTxnStartOffset)
				}
			}
		}
	}
	if skipped > 0 {
		d.unchecked("producers", "", "the open transactions of %s on broker %d: %s",
			command.Count(skipped, "partition"), broker, whyNot(err, "Read on the topics"))
	}
}

// minISR reports partitions that refuse acks=all. settings are the topics' configs.
func (d *doctor) minISR(meta *kmsg.MetadataResponse, settings map[string]map[string]string) {
	var under int64
	for _, t := range meta.Topics {
		if t.Topic == nil {
			continue
		}
		required, known := numbers(settings[*t.Topic], "min.insync.replicas")
		for _, p := range t.Partitions {
			if known && p.Leader >= 0 && len(p.ISR) < min(len(p.Replicas), int(required[0])) {
				under++
			}
		}
	}
	if under > 0 && !d.partitionsReported {
		d.problem("partitions", "kafka-topics --describe --under-min-isr-partitions lists them", "%s below min.insync.replicas: acks=all is refused", command.Count(under, "partition"))
	}
}
