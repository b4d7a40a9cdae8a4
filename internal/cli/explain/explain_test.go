package explain

import (
	"bytes"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/clitest"
)

func TestLikeKey(t *testing.T) {
	for _, c := range []struct{ refusal, key, want string }{
		{`topics have no setting "retention.msx"`, "retention.msx", "; did you mean retention.ms?"},
		{`topics have no setting "frobnicate"`, "frobnicate", ""},
		{`there is no topic "t"`, "retention.msx", ""},
		{`there is no topic "t"`, "", ""},
	} {
		if got := likeKey(c.refusal, c.key); got != c.want {
			t.Errorf("%s, key %q: %q, want %q", c.refusal, c.key, got, c.want)
		}
	}
}

func TestExplain(t *testing.T) {
	admin := clitest.FakeAdminHTTP(t, map[string]string{
		"/explain/retention?topic=quiet":      `[]`,
		"/explain/leader?topic=b-1":           `[]`,
		"/explain/leader?partition=1&topic=b": `[]`,
		"/explain/retention?partition=3&topic=a-b": `[{"report":{"partition":"a-b-3","cleanupPolicy":"delete","logStartOffset":0,"logEndOffset":30,"bytes":200,"clock":"the producers'","age":{"says":"a while"},
			"segments":[{"baseOffset":0,"endOffset":20,"bytes":100,"largestTimestamp":1000,"earliest":5000,"keptBy":null,"goesBy":{"setting":"retention.ms","value":"5","says":"it is old"}},
			{"baseOffset":20,"endOffset":30,"bytes":100,"active":true,"largestTimestamp":1000,"earliest":86401000,"keptBy":[{"setting":"retention.ms","value":"86400000","says":"it is young"}]}]},
			"settings":[{"key":"retention.ms","source":"DYNAMIC_TOPIC_CONFIG"},{"key":"cleanup.policy","source":"DEFAULT_CONFIG"}]}]`,
		"/explain/compaction?topic=c-1": `[{"report":{"partition":"c-1-0","due":true,"says":"it is dirty","firstDirtyOffset":5,"error":"corrupt","failures":2,"retryAt":61000,"tombstones":"a day"}}]`,
		"/explain/config?key=k&topic=t": `{"key":"k","value":"v","source":"STATIC_BROKER_CONFIG","doc":"What it does.","otherLayers":[{"key":"log.k","value":"v","source":"STATIC_BROKER_CONFIG"},{"key":"k","value":"d","source":"DEFAULT_CONFIG"}]}`,
		"/events?": `[{"at":1000,"partition":"a-0","kind":"roll","offset":7,"cause":"asked for"},
			{"at":2000,"partition":"","kind":"disk-full","offset":-1,"cause":"there is no room"},{"at":3000,"partition":"a-0","kind":"delete-log","offset":-1,"cause":"asked for"}]`,
		"/explain/retention?topic=far": `[{"note":"no report from the leader","report":{"partition":"far-0","segments":[{"largestTimestamp":1000}]}}]`,
		"/events?topic=a-0":            `[]`,
		"/events?topic=quiet":          `[]`,
		"/events?partition=0&topic=a":  `[{"at":1000,"partition":"a-0","kind":"roll","offset":7,"cause":"asked for"}]`,
	})
	for _, c := range []struct {
		args string
		code int
		want []string // lines of the output, or of the complaint
	}{
		{"retention a-b-3", 0, []string{
			"a-b-3: log start offset 0, log end offset 30, 200 bytes, cleanup.policy=delete (the default)",
			"    deleted at the next check: retention.ms=5 (set on the topic): it is old",
			"  segment 20 to 30, 100 bytes, newest record 1970-01-01 00:00:01 UTC, active",
			"    kept: retention.ms=86400000 (set on the topic): it is young",
			"    expires at 1970-01-02 00:00:01 UTC or soon after"}},
		{"compaction c-1", 0, []string{"c-1-0: due: it is dirty", "  FAILED 2 times, next retry at 1970-01-01 00:01:01 UTC: corrupt"}},
		{"leader b-1", 0, []string{
			`quire explain: "b-1" is both a partition and a topic. This is the topic; write b:1 for the partition.`}},
		{"config t k", 0, []string{"k=v, from server.properties", "  * log.k=v, from server.properties", "    k=d, the default"}},
		{"events", 0, []string{"1970-01-01 00:00:01 UTC a-0 roll at 7: asked for", "1970-01-01 00:00:02 UTC disk-full: there is no room",
			"1970-01-01 00:00:03 UTC a-0 delete-log: asked for"}},
		{"events a-0", 0, []string{"1970-01-01 00:00:01 UTC a-0 roll at 7: asked for"}},
		{"retention nothing", 1, []string{"quire explain: there is no topic nothing"}},
		{"--json config t k", 0, []string{`{"key":"k","value":"v","source":"STATIC_BROKER_CONFIG","doc":"What it does.","otherLayers":[{"key":"log.k","value":"v","source":"STATIC_BROKER_CONFIG"},{"key":"k","value":"d","source":"DEFAULT_CONFIG"}]}`}},
		{"retention far", 1, []string{"  segment 0 to 0, 0 bytes, empty", "quire explain: the response is incomplete: no report from the leader"}},
		{"--json retention far", 1, nil},
		{"events quiet", 0, []string{"no events recorded"}},
		{"--json events quiet", 0, []string{"[]"}},
		{"", 2, []string{"quire explain: expected a command"}},
		{"retention a b", 2, []string{"quire explain: unexpected argument \"b\""}},
		{"retention", 2, []string{"quire explain: retention needs a topic name"}},
		{"config", 2, []string{"quire explain: config needs a topic name"}},
		{"config t", 2, []string{"quire explain: expected a config key of t, such as retention.ms"}},
		{"retntion a", 2, []string{"quire explain: no command \"retntion\"; did you mean retention?"}},
		{"--jsno events", 2, []string{"quire explain: unknown flag: --jsno; did you mean --json?"}},
		{"--nonsense", 2, []string{"quire explain: unknown flag: --nonsense"}},
		{"--help", 0, []string{"  quire explain config orders retention.ms"}},
	} {
		var out, complaint bytes.Buffer
		code := Run(command.Env{Stdout: &out, Stderr: &complaint}, append(strings.Fields(c.args), "--admin-url", admin))
		if code != c.code {
			t.Errorf("%s: exit %d, want %d: %s", c.args, code, c.code, complaint.String())
		}
		said := "\n" + out.String() + complaint.String() + "\n"
		for _, line := range c.want {
			if !strings.Contains(said, "\n"+line+"\n") {
				t.Errorf("%s: no line %q in\n%s", c.args, line, said)
			}
		}
	}
	if code := Run(command.Env{Stdout: &bytes.Buffer{}, Stderr: &bytes.Buffer{}}, []string{"events", "--admin-url", "127.0.0.1:1"}); code != 1 {
		t.Errorf("nobody there: exit %d", code)
	}
}
