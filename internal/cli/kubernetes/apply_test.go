package kubernetes

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// cancelAtWrite is the log of a Job that is to give up at its first wait.
type cancelAtWrite context.CancelFunc

func (c cancelAtWrite) Write(p []byte) (int, error) {
	c()
	return len(p), nil
}

func TestApply(t *testing.T) {
	logins := must.ReservePort(t)
	n := quiretest.Start(t, quiretest.With("listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://"+logins),
		quiretest.With("sasl.enabled.mechanisms", "SCRAM-SHA-512"))
	const file = `
topics: {a: {retention: 30d}}
schemas: {a-value: {text: '"int"', type: avro}}
users: {shop: {password: {file: shop}}}`
	for _, step := range []struct {
		file, password string
		mayDelete      bool
		plan, err      string
	}{
		{"topics:\n  a: {partitons: 1}", "", false, "", "kafka.yaml:2: "},
		{"topics: {a: {replicas: 3}}", "", false, "", "gave up waiting until the files are applied"},
		{file, "", false, "3 to create", "has no password"},
		{file, "first", false, "3 to create", ""},
		{file, "second", false, "0 to create, 0 to change", ""},
		{"topics: {a: {absent: true}}", "", false, "1 to delete", "apply.deleteRecords"},
		{"topics: {a: {absent: true}}", "", true, "1 to delete", ""},
		{"topics: {a: {absent: true}}", "", false, "0 to delete", ""},
	} {
		p := newPod(t, three(), "", map[string]string{
			profileFile: "bootstrap.servers=" + n.Addr(), applyDir + "/kafka.yaml": step.file, applyDir + "/shop": step.password,
		})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var out strings.Builder
		p.env.Stdout, p.log = &out, slog.New(slog.NewTextHandler(cancelAtWrite(cancel), nil))
		expect(t, p.apply(ctx, step.mayDelete), step.err)
		if !strings.Contains(out.String(), step.plan) || strings.Contains(out.String(), "keep their passwords") {
			t.Errorf("%+v: %s", step, &out)
		}
		if step.password != "" {
			login := kgo.SASL(scram.Auth{User: "shop", Pass: step.password}.AsSha512Mechanism())
			c := must.Get(kgo.NewClient(kgo.SeedBrokers(logins), login))
			defer c.Close()
			must.Succeed(t, c.Ping(t.Context()))
		}
	}
}
