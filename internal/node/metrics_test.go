package node

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/kafkatest"
)

// adminPage returns the body of an HTTP route.
func adminPage(n *Node, path string) string {
	w := httptest.NewRecorder()
	n.services.admin.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w.Body.String()
}

func TestErrorAndTopicMetrics(t *testing.T) {
	n, c := groupsNode(t, "")
	batch := pack(t, nil, "v")
	c.put("t", batch)
	c.fetchAt(0)
	c.fetchAt(0)
	c.fetchAt(9)
	c.ask(kafkatest.Produce(9, "missing", [16]byte{}, 1, batch, batch))
	c.ask(commitOf("g", "missing", 0))
	page := adminPage(n, "/metrics")
	for _, want := range []string{
		`quire_request_errors_total{api="Produce",error="UNKNOWN_TOPIC_OR_PARTITION"} 2`,
		`quire_request_errors_total{api="Fetch",error="OFFSET_OUT_OF_RANGE"} 1`,
		`quire_request_errors_total{api="OffsetCommit",error="UNKNOWN_TOPIC_OR_PARTITION"} 1`,
		fmt.Sprint(`quire_topic_bytes_in_total{topic="t"} `, len(batch)),
		fmt.Sprint(`quire_topic_bytes_out_total{topic="t"} `, 2*len(batch)),
	} {
		if !strings.Contains(page, want+"\n") {
			t.Errorf("/metrics lacks %s", want)
		}
	}
}

func TestConfigChangesAreLogged(t *testing.T) {
	var out strings.Builder
	log := slog.New(slog.NewTextHandler(&out, nil))
	img := metadata.Empty()
	for _, r := range []*kmeta.ConfigRecord{
		{Name: "log.retention.ms", Value: new("5")},
		{Name: "listener.name.a.ssl.key.password", Value: new("secret")},
		{Name: "log.retention.ms"},
	} {
		r.ResourceType, r.ResourceName = metadata.BrokerResource, "1"
		next, d, err := metadata.NewReplayer(img).Replay([]kmeta.Record{r}, img.Offset()+1, 1)
		if err != nil {
			t.Fatal(err)
		}
		logConfigChanges(log, d)
		img = next
	}
	want := `msg="config set" resource=BROKER name=1 key=log.retention.ms value=5
msg="config set" resource=BROKER name=1 key=listener.name.a.ssl.key.password value=[hidden]
msg="config deleted" resource=BROKER name=1 key=log.retention.ms
`
	if got := regexp.MustCompile(`time=.*INFO `).ReplaceAllString(out.String(), ""); got != want {
		t.Errorf("logged\n%swant\n%s", got, want)
	}
}
