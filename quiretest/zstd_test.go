package quiretest_test

import (
	"bytes"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// Before franz-go 1.22.6, the finalizer of its zstd decoder crashed a process that had used the decoder in a bubble.
func TestZstdInABubble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := quiretest.NewNetwork()
		node := quiretest.Start(t, quiretest.OnNetwork(network), quiretest.WithTopic("t", 1))
		c, err := kgo.NewClient(kgo.SeedBrokers(node.Addr()), kgo.Dialer(network.DialContext), kgo.ConsumeTopics("t"),
			kgo.ProducerBatchCompression(kgo.ZstdCompression()))
		must.Succeed(t, err)
		defer c.Close()
		value := bytes.Repeat([]byte("value"), 100)
		must.Succeed(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: value}).FirstErr())
		const zstd = 4
		got := c.PollFetches(t.Context()).Records()
		if len(got) != 1 || !bytes.Equal(got[0].Value, value) || got[0].Attrs.CompressionType() != zstd {
			t.Errorf("read %v", got)
		}
	})
	for range 3 { // a pool keeps its items for two collections
		runtime.GC()
	}
}
