package nodetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/serde"
	_ "github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// A cluster has the user admin, whose ACLs allow everything. Each user's first password is its name.
type cluster struct {
	*quiretest.Cluster
	t *testing.T
}

func start(t *testing.T, brokers int, opts ...quiretest.Option) cluster {
	all := quiretest.ACL{User: "admin", Operations: []string{"all"}, Topic: "*", Group: "*", Cluster: true}
	opts = append([]quiretest.Option{quiretest.WithUser("admin", "admin"), quiretest.WithACLs(all)}, opts...)
	return cluster{quiretest.StartCluster(t, brokers, opts...), t}
}

// A session is one user's connection. Each request, also to the registry, passes around.
type session struct {
	plan.Cluster
	requests atomic.Int64
	around   func(changes bool, send func() error) error
}

func (s *session) pass(changes bool, send func() error) error {
	if s.requests.Add(1); s.around == nil {
		return send()
	}
	return s.around(changes, send)
}

func (c cluster) logIn(user, password string) (*client.Admin, error) {
	const module = "org.apache.kafka.common.security.scram.ScramLoginModule"
	a := must.Get(client.NewAdmin(client.Unobserved, client.Properties{
		"bootstrap.servers": strings.Join(c.Addrs(), ","), "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-512",
		"sasl.jaas.config": fmt.Sprintf(`%s required username="%s" password="%s";`, module, user, password),
	}, "test"))
	c.t.Cleanup(a.Close)
	a.WatchSilence(time.Minute)
	return a, a.Probe(c.t.Context(), time.Minute)
}

func (c cluster) as(user string) *session {
	a, err := c.logIn(user, user)
	must.Succeed(c.t, err)
	s, send := &session{}, a.Requests
	a.Requests = func(ctx context.Context, name string, req kmsg.Request) (resp kmsg.Response, _ error) {
		err := s.pass(isChange(req), func() (err error) {
			resp, err = send(ctx, name, req)
			return err
		})
		return resp, err
	}
	registry := serde.NewBuiltInRegistry(registryTransport{s, c.SchemaRegistryURLs()[0], user})
	c.t.Cleanup(registry.Close)
	s.Cluster = plan.Cluster{Admin: a, Registry: func(context.Context) (*serde.Registry, error) { return registry, nil }}
	return s
}

func isChange(req kmsg.Request) bool {
	switch r := req.(type) {
	case *kmsg.IncrementalAlterConfigsRequest:
		return !r.ValidateOnly
	case *kmsg.CreateTopicsRequest:
		return !r.ValidateOnly
	case *kmsg.CreatePartitionsRequest:
		return !r.ValidateOnly
	case *kmsg.AlterClientQuotasRequest:
		return !r.ValidateOnly
	case *kmsg.CreateACLsRequest, *kmsg.DeleteACLsRequest, *kmsg.DeleteTopicsRequest, *kmsg.AlterUserSCRAMCredentialsRequest:
		return true
	}
	return false
}

type registryTransport struct {
	session   *session
	url, user string
}

func (r registryTransport) RoundTrip(req *http.Request) (resp *http.Response, _ error) {
	req = req.Clone(req.Context())
	req.URL.Host, req.Host = strings.TrimPrefix(r.url, "http://"), ""
	req.SetBasicAuth(r.user, r.user)
	req.Close = true
	path := req.URL.Path
	registers := strings.HasPrefix(path, "/subjects/") && strings.HasSuffix(path, "/versions") && req.Method == http.MethodPost
	err := r.session.pass(registers || req.Method == http.MethodPut || req.Method == http.MethodDelete, func() (err error) {
		resp, err = http.DefaultTransport.RoundTrip(req)
		return err
	})
	if err != nil && resp != nil {
		return nil, errors.Join(err, resp.Body.Close())
	}
	return resp, err
}

// A tester is a *testing.T or a *rapid.T.
type tester interface {
	Helper()
	Fatalf(string, ...any)
	Context() context.Context
}

// parse takes the name of a variable as the password itself.
func parse(t tester, text string) *declared.Set {
	t.Helper()
	set, err := declared.Read([]string{declared.Stdin}, strings.NewReader(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	for _, u := range set.Users {
		if u.Password != nil && !strings.HasPrefix(u.Password.Env, "UNSET") {
			*u.Password = declared.Password{Text: u.Password.Env}
		}
	}
	return set
}

func (s *session) plan(t tester, text string) *plan.Plan {
	t.Helper()
	p, err := plan.Make(t.Context(), s.Cluster, parse(t, text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return p
}

func (s *session) apply(t tester, text string) {
	t.Helper()
	if err := s.plan(t, text).Apply(t.Context()); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
}

// expect checks that the plan, or else its error, has each of some texts. One that begins with "not " must be missing.
func (s *session) expect(t *testing.T, text string, wanted ...string) {
	t.Helper()
	var got string
	if p, err := plan.Make(t.Context(), s.Cluster, parse(t, text)); err != nil {
		got = "refused: " + err.Error()
	} else {
		got = strings.Join(append(p.Lines(), p.Summary()), "\n")
	}
	for _, want := range wanted {
		if want, isUnwanted := strings.CutPrefix(want, "not "); strings.Contains(got, want) == isUnwanted {
			t.Errorf("%s\nhas the plan\n%s\nin which %q is wanted: %t", text, got, want, !isUnwanted)
		}
	}
}

func (s *session) export(t tester) string {
	t.Helper()
	set, _, err := plan.Export(t.Context(), s.Cluster, declared.Sections)
	var out bytes.Buffer
	if err == nil {
		err = set.Write(&out)
	}
	if err != nil {
		t.Fatalf("%v", err)
	}
	return out.String()
}

// produce writes records of some ages to partition 0, and leaves the client connected.
func (c cluster) produce(user, topic string, ages ...time.Duration) {
	cl := must.Get(kgo.NewClient(c.ClientOptions(user, kgo.ClientID(user+"-app"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...))
	c.t.Cleanup(cl.Close)
	for _, age := range ages {
		r := &kgo.Record{Topic: topic, Key: []byte("k"), Value: make([]byte, 1000), Timestamp: time.Now().Add(-age)}
		must.Succeed(c.t, cl.ProduceSync(c.t.Context(), r).FirstErr())
	}
}
