package node

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/share/sharefetch"
	"github.com/quire-log/quire/internal/share/sharepartition"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestABackoffOutlastsItsWorkerAndFollowsTheConfig(t *testing.T) {
	n, c := shareNode(t)
	stats := n.broker.coordinators.shares.fetches.Stats
	c.put("t", pack(t, nil, "a"))
	crashing := joinShare(t, n, "crashing", fromEarliest, "share.delivery.backoff.ms=3600000", "share.delivery.count.limit=2")
	crashing.gets("0-0x1")
	must.Succeed(t, crashing.nc.Close())
	must.Eventually(t, "the record backs off without a session", func() bool { return stats().Sessions == 0 && stats().BackingOff == 1 })

	c.put("t", pack(t, nil, "b"))
	m := joinShare(t, n, "m", fromEarliest)
	m.gets("1-1x1")
	m.expects(m.ackRequest(1, sharepartition.Accept), nil)
	pageHas(t, n, "/metrics", "quire_share_backoff_records 1", `quire_findings{kind="records_given_up"} 0`)

	if code, message := alter(n, kmsg.ConfigResourceTypeGroupConfig, "q", false, "share.delivery.backoff.ms=1"); code != 0 {
		t.Fatal(message)
	}
	m.gets("0-0x2")
	m.expects(m.ackRequest(0, sharepartition.Release), nil)
	pageHas(t, n, "/health", "gave up 1 record of t on broker 1", "at the delivery limit")

	c.put("t", pack(t, nil, "c"))
	m.gets("2-2x1")
	must.Succeed(t, m.nc.Close())
	must.Eventually(t, "nothing is left in memory after the back-off", func() bool { return stats().Partitions == 0 })
}

func TestDeadLettersAreAFindingOnlyWhileTheyWait(t *testing.T) {
	n, c := deadLetterNode(t, "errors.deadletterqueue.auto.create.topics.enable", "true")
	c.put("t", pack(t, nil, "a"))
	m := joinShare(t, n, "m", fromEarliest, toLetters)
	m.gets("0-0x1")
	m.expects(m.ackRequest(0, sharepartition.Reject), nil)
	if got := n.broker.coordinators.shares.fetches.GivenUp(); len(got) > 0 {
		t.Errorf("a rejected record counts as given up: %+v", got)
	}

	must.Eventually(t, "the dead letter is written", func() bool { return strings.HasSuffix(m.progress()[0], " 0") })
	pageHas(t, n, "/applications", "dead_letters_waiting", "has 1 dead letter waiting in dlq.t", "quire group redrive q")
	c.ask(commitOf("q.redrive", "dlq.t", 0))
	c.ask(commitOf("other.redrive", "dlq.t", 0))
	pageHas(t, n, "/metrics", `quire_group_topic_lag_records{group="other.redrive",topic="dlq.t"} 1`)
	pageHas(t, n, "/groups/lag", `"q.redrive"`)
	if strings.Contains(adminPage(n, "/metrics"), `"q.redrive"`) {
		t.Error("the progress of a redrive has a lag in the metrics, which raises an alert")
	}

	now := time.Now()
	counts := []sharefetch.GivenUp{{Group: "q", Topic: "t", Records: 1, Last: now}, {Group: "loses", Topic: "t", Records: 1, Last: now}}
	img := n.broker.newest.Load()
	if found := findings.GivenUp(img, counts, 1, now); len(found) != 1 || found[0].Group != "loses" {
		t.Errorf("the findings are %+v", found)
	}

	if code, message := alter(n, kmsg.ConfigResourceTypeGroupConfig, "other", false, toLetters); code != 0 {
		t.Fatal(message)
	}
	waits := func(group string, want int64) {
		t.Helper()
		if got, known := n.services.admin.Lag.WaitingLetters(n.Image(), group); !known || !got.Exact || got.Count != want {
			t.Errorf("group %s has %+v, want %d; known: %v", group, got, want, known)
		}
	}
	waits("q", 1)
	waits("other", 0) // it only shares the topic
	c.ask(commitOf("q.redrive", "dlq.t", 1))
	waits("q", 0)
	must.Eventually(t, "the finding ends", func() bool { return !strings.Contains(adminPage(n, "/applications"), "dead_letters") })
}
