package webconsole_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/webconsole/rest"
	"github.com/quire-log/quire/quiretest"
)

func TestTheExplanationOfReadAgreesWithAConsumer(t *testing.T) {
	n, c := start(t, secured)
	root := c.as("root", "pw")
	root.want(`POST /topics {"name":"orders"}`, 200, "")
	root.await(`POST /topics/orders/partitions/0/records {"value":"eA=="}`, 200, "")
	consume := func(options ...kgo.Opt) error {
		bob := kgo.SASL(plain.Auth{User: "bob", Pass: "pw"}.AsMechanism())
		return kafka(t, n.Addr(), append(options, bob, kgo.ConsumeTopics("orders"))...).PollFetches(t.Context()).Err()
	}
	const allow = `POST /acls {"principal":"bob","consumer":true,"resources":[{"type":%q,"name":%q}]}`
	const why = "GET /acls/decision?principal=bob&operation=Read&resource="

	root.want(fmt.Sprintf(allow, "topic", "orders"), 200, "")
	root.await(why+"topic:orders", 200, `"onlyOutsideGroups":true`)
	must.Succeed(t, consume())
	if err := consume(kgo.ConsumerGroup("denied")); !errors.Is(err, kerr.GroupAuthorizationFailed) {
		t.Errorf("a consumer without a right to its group: %v", err)
	}

	root.want(fmt.Sprintf(allow, "group", "billing"), 200, "")
	root.await(why+"group:billing", 200, `"allowed":true`)
	if _, body := root.send(why + "topic:orders"); strings.Contains(body, "onlyOutsideGroups") {
		t.Errorf("with a group: %s", body)
	}
	must.Succeed(t, consume(kgo.ConsumerGroup("billing")))
}

func TestACountSaysSoAfterCompactionHasEnded(t *testing.T) {
	_, c := start(t, quiretest.WithTopic("dense", 1))
	c.want(`POST /topics {"name":"t","configs":{"cleanup.policy":"compact","segment.ms":"1"}}`, 200, "")
	for range 2 {
		c.await(`POST /topics/t/partitions/0/records {"key":"aw==","value":"eA=="}`, 200, "")
	}
	for c.mismatch("GET /topics/t/partitions/0/records/0", 404, "compaction may have removed it") != nil && !t.Failed() {
		c.want(`POST /topics/t/partitions/0/records {"key":"aw==","value":"eA=="}`, 200, "") // closes a segment
		c.send("POST /topics/t/partitions/0/cleaner")
	}
	c.await("GET /topics/t/partitions/0/cleaner", 200, `"running":false`)
	c.want(`PATCH /topics/t/configs {"cleanup.policy":"delete"}`, 200, "")
	c.await("GET /topics/t/partitions/0", 200, `"compacted":false`)
	c.want("GET /topics/t", 200, `"sparse":true`)
	c.want("GET /topics", 200, `"sparse":true`)

	c.await(`POST /topics/dense/partitions/0/records {"value":"eA=="}`, 200, "")
	if _, body := c.send("GET /topics/dense"); strings.Contains(body, "sparse") {
		t.Errorf("a topic with a record at each offset: %s", body)
	}
	c.want("GET /topics/dense/partitions/0/records/1", 404, "no record at offset 1 yet")
}

func TestOnlyAnUnknownResultIsUnanswered(t *testing.T) {
	for err, want := range map[error]bool{context.DeadlineExceeded: true, rest.Errorf(503, "it has no leader"): false} {
		if _, body := rest.Encode(err); strings.Contains(string(body), `"unanswered":true`) != want {
			t.Errorf("%v: %s", err, body)
		}
	}
}
