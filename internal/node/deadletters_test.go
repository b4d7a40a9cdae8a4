package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/share/sharepartition"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

const (
	toLetters  = "errors.deadletterqueue.topic.name=dlq.t"
	withCopies = "errors.deadletterqueue.copy.record.enable=true"
	forLetters = "errors.deadletterqueue.group.enable"
)

func deadLetterNode(t *testing.T, properties ...string) (*Node, *dataClient) {
	n, c := shareNode(t, properties...)
	(&shareMember{dataClient: c}).expects(&kmsg.UpdateFeaturesRequest{Version: 2, TimeoutMillis: 60_000, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: "metadata.version", MaxVersionLevel: 31, UpgradeType: 1}, {Feature: metadata.ShareVersion, MaxVersionLevel: 2, UpgradeType: 1},
	}}, nil)
	return n, c
}

// lettersAre waits until the group has no lag, and compares dlq.t. A letter is its value and those of its headers.
func (m *shareMember) lettersAre(t *testing.T, n *Node, want ...string) {
	t.Helper()
	must.Eventually(t, "all records are archived", func() bool { return strings.HasSuffix(m.progress()[0], " 0") })
	var got []string
	if p := n.broker.replicas.Partition("dlq.t", 0); p != nil {
		for c := newClient(t, n, kgo.ConsumeTopics("dlq.t")); len(got) < int(p.HighWatermark()); {
			for _, r := range c.PollFetches(t.Context()).Records() {
				text := fmt.Sprintf("%.8s", r.Value)
				for _, h := range r.Headers {
					text += fmt.Sprintf(" %s=%s", strings.TrimPrefix(h.Key, "__dlq.errors."), h.Value)
				}
				got = append(got, text)
			}
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("dead letters:\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func rejectedLetter(value string, offset int) string {
	return fmt.Sprintf("%s topic=t partition=0 offset=%d group=q delivery.count=1 message=Offset rejected by client.", value, offset)
}

func pageHas(t *testing.T, n *Node, path string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		must.Eventually(t, path+" has "+text, func() bool { return strings.Contains(adminPage(n, path), text) })
	}
}

func TestDeadLetters(t *testing.T) {
	n, c := deadLetterNode(t, "errors.deadletterqueue.auto.create.topics.enable", "true")
	c.put("t", pack(t, func(b *record.Builder) { b.Codec = record.Zstd }, "a", "b", "c"))
	c.put("t", pack(t, nil, "d", "e"))
	m := joinShare(t, n, "m", fromEarliest, toLetters, withCopies, "share.delivery.count.limit=2")
	m.gets("0-4x1")
	m.expects(m.ackRequest(0, sharepartition.Accept, sharepartition.Reject, sharepartition.Accept, sharepartition.Reject, sharepartition.Release), nil)
	m.gets("4-4x2")
	m.nc.Close() // which releases the record
	m.dataClient = c
	m.lettersAre(t, n, rejectedLetter("b", 1), rejectedLetter("d", 3),
		"e topic=t partition=0 offset=4 group=q delivery.count=2 message=Offset delivery count exceeded the threshold.")
	pageHas(t, n, "/metrics", `quire_share_dead_letters_total{group="q",outcome="written"} 3`, `quire_findings{kind="dead_letters"} 0`)
	must.Eventually(t, "nothing is left in memory", func() bool { return n.broker.coordinators.shares.fetches.Stats().Partitions == 0 })
}

func TestDeadLettersHaveTheHeadersOfTheirRecords(t *testing.T) {
	guardtest.Expect(t, guard.DeadLetterLoss)
	n, c := deadLetterNode(t)
	c.topic("dlq.t", 1, forLetters, "true", "max.message.bytes", "1000")
	c.put("t", pack(t, func(b *record.Builder) {
		now := time.Now().UnixMilli()
		b.Add(record.Record{Timestamp: now, Value: []byte("a"), Headers: []record.Header{
			{Key: "trace", Value: []byte("17")}, {Key: "__dlq.errors.offset", Value: []byte("99")}, {Key: "trace", Value: []byte("18")},
		}})
		b.Add(record.Record{Timestamp: now, Headers: []record.Header{{Key: "too large", Value: make([]byte, 900)}}})
	}, "c"))
	m := joinShare(t, n, "m", fromEarliest, toLetters, withCopies)
	m.gets("0-2x1")
	m.expects(m.ackRequest(0, sharepartition.Reject, sharepartition.Reject, sharepartition.Reject), nil)
	m.lettersAre(t, n, rejectedLetter("a trace=17 trace=18", 0), rejectedLetter("", 1), rejectedLetter("c", 2))
}

func TestADeadLetterTopicNeedsAValidName(t *testing.T) {
	n, _ := shareNode(t)
	for name, want := range map[string]int16{"dlq.no good": kerr.InvalidConfig.Code, "..": kerr.InvalidConfig.Code, "dlq.t": 0, "": 0} {
		code, message := alter(n, kmsg.ConfigResourceTypeGroupConfig, "q", false, "errors.deadletterqueue.topic.name="+name)
		if code != want {
			t.Errorf("%q: code %d (%s), want %d", name, code, message, want)
		}
	}
}

func TestNoDeadLettersBeforeTheFeature(t *testing.T) {
	n, c := shareNode(t)
	c.topic("dlq.t", 1, forLetters, "true")
	c.put("t", pack(t, nil, "a"))
	m := joinShare(t, n, "m", fromEarliest, toLetters)
	m.gets("0-0x1")
	m.expects(m.ackRequest(0, sharepartition.Reject), nil)
	m.lettersAre(t, n)
	pageHas(t, n, "/health", "gets no records below share.version 2")
}

func TestLostDeadLettersAreReported(t *testing.T) {
	guardtest.Expect(t, guard.DeadLetterLoss)
	const dropped = `outcome="dropped"} 3`
	for name, c := range map[string]struct {
		broker, topic           []string
		deleteRecords, noCopies bool
		letters                 []string
		metric, finding         string
	}{
		"missing":      {metric: dropped, finding: "does not exist and auto create is disabled"},
		"not enabled":  {topic: []string{forLetters, "false"}, metric: dropped, finding: "DLQ is not enabled"},
		"wrong prefix": {broker: []string{"errors.deadletterqueue.topic.name.prefix", "x."}, topic: []string{forLetters, "true"}, metric: dropped, finding: "prefix: x."},
		"compacted":    {topic: []string{forLetters, "true", "cleanup.policy", "compact"}, noCopies: true, metric: dropped, finding: "INVALID_RECORD"},
		"too small":    {topic: []string{forLetters, "true", "max.message.bytes", "100"}, metric: dropped, finding: "MESSAGE_TOO_LARGE"},
		"too small for a copy": {topic: []string{forLetters, "true", "max.message.bytes", "1000"}, metric: `outcome="without_copy"} 1`, finding: "offset 1 of t-0: MESSAGE_TOO_LARGE",
			letters: []string{rejectedLetter("a", 0), rejectedLetter("", 1), rejectedLetter("c", 2)}},
		"deleted records": {topic: []string{forLetters, "true"}, deleteRecords: true, metric: `outcome="without_copy"} 2`, finding: "has removed the record",
			letters: []string{rejectedLetter("", 0), rejectedLetter("", 1), rejectedLetter("c", 2)}},
	} {
		t.Run(name, func(t *testing.T) {
			n, client := deadLetterNode(t, c.broker...)
			if c.topic != nil {
				client.topic("dlq.t", 1, c.topic...)
			}
			client.put("t", pack(t, nil, "a", strings.Repeat("b", 900), "c"))
			m := joinShare(t, n, "m", fromEarliest, toLetters, strings.Replace(withCopies, "true", fmt.Sprint(!c.noCopies), 1))
			m.gets("0-2x1")
			if c.deleteRecords {
				must.Get(n.broker.replicas.Partition("t", 0).DeleteRecords(t.Context(), 2))
			}
			m.expects(m.ackRequest(0, sharepartition.Reject, sharepartition.Reject, sharepartition.Reject), nil)
			m.lettersAre(t, n, c.letters...)
			pageHas(t, n, "/metrics", c.metric)
			pageHas(t, n, "/health", c.finding, "dead letters")
		})
	}
}
