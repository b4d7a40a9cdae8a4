package kubernetes

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/security/certgen"
	_ "github.com/quire-log/quire/internal/testing/guardtest"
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

func TestApplyWithdrawsAnAdministratorsRights(t *testing.T) {
	ca := must.Get(certgen.NewAuthority("ca", time.Hour))
	leaf := must.Get(ca.Issue("nodes", time.Hour, "127.0.0.1"))
	p := newPod(t, three(), "", map[string]string{keystoreFile: leaf.KeyPEM + leaf.CertPEM, tlsDir + "/ca.crt": ca.CertPEM})
	options := []quiretest.Option{
		quiretest.With("listeners", "SSL://127.0.0.1:0"), quiretest.With("ssl.client.auth", "required"),
		quiretest.With("authorizer.class.name", config.StandardAuthorizer), quiretest.With("super.users", "User:CN=nodes"),
		quiretest.With("schema.registry.listener", ""),
	}
	for key, value := range p.stores() {
		options = append(options, quiretest.With(key, value))
	}
	p.TLS = true
	must.Succeed(t, p.writeProperties(profileFile, p.client([]string{quiretest.Start(t, options...).Addr()})))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var out strings.Builder
	p.env.Stdout, p.log = &out, slog.New(slog.NewTextHandler(cancelAtWrite(cancel), nil))
	for _, rights := range []string{"{allow: [{operations: All, cluster: true}]}", "{}"} {
		must.Succeed(t, p.write(applyDir+"/kafka.yaml", []byte("users: {ops: "+rights+"}")), p.apply(ctx, false))
	}
	if !strings.Contains(out.String(), "- allow All on the cluster") {
		t.Error(out.String())
	}
}
