package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/security/certgen"
	"github.com/quire-log/quire/internal/testing/must"
)

func three() spec { return spec{Name: "q", Domain: "ns.svc", Brokers: 3, Controllers: 3} }

func expect(t *testing.T, err error, want string) {
	t.Helper()
	if (want == "") != (err == nil) || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestOnlyEmptyPodsAllowANewCluster(t *testing.T) {
	s := three()
	s.Separate = true
	for _, c := range []struct {
		pod          member
		answer, want string
	}{
		{1, s.host(1) + " is empty", ""},
		{1, "", "do not answer, and may have the data of one: q-1"},
		{1002, s.host(1002) + " has data", "have the data of one: q-controller-2"},
		{2, s.host(2) + " has data", "have the data of one: q-2"},
		{2, "other-2.other.ns.svc is empty", "do not answer"},
	} {
		answers := map[member]string{}
		for _, m := range s.members() {
			answers[m] = s.host(m) + " is empty"
		}
		delete(answers, 1000)
		answers[c.pod] = c.answer
		expect(t, s.allEmpty(1000, answers), c.want)
	}
}

func TestCheckChange(t *testing.T) {
	for want, change := range map[string]func(*spec){
		"":                       func(s *spec) { s.Brokers, s.Controllers = 5, 5 },
		"names cannot change":    func(s *spec) { s.Domain = "other" },
		"controllers.separate":   func(s *spec) { s.Separate = true },
		"tls.secret":             func(s *spec) { s.TLS = true },
		"keep three controllers": func(s *spec) { s.Controllers = 1 },
	} {
		next := three()
		change(&next)
		expect(t, three().checkChange(next), want)
	}
}

// A quorum of two has only a risk to report, but here a third voter is on its way.
func TestVoterWaitsForTheThirdVote(t *testing.T) {
	r := &admin.ClusterReport{Stop: &admin.StopReport{}}
	r.Quorum.Voters = []balancer.Voter{{ID: 1, Up: true}, {ID: 2, Up: true}}
	expect(t, three().canStop(r, 1), "only 2 of 3")
	expect(t, three().canStop(r, 3), "")
	r.Stop.Obstacles = []balancer.Obstacle{{Cause: "too few", Example: "t-0"}}
	expect(t, three().canStop(r, 3), "q-3 cannot stop safely: too few, as for t-0")
}

func TestBrokerWithoutPod(t *testing.T) {
	r := &admin.ClusterReport{}
	r.Brokers = []balancer.BrokerReport{{ID: 2}, {ID: 3}, {ID: 4}}
	r.Brokers[0].Now.Replicas = 1
	expect(t, three().checkStranded(r), "")
	r.Brokers[1].Now.Replicas, r.Brokers[2].Now.Replicas = 1, 1
	expect(t, three().checkStranded(r), "set brokers.replicas to 5")
}

func newPod(t *testing.T, s spec, name string, files map[string]string) *pod {
	p := &pod{root: t.TempDir(), env: command.Env{Stderr: io.Discard}, log: slog.New(slog.DiscardHandler), getenv: func(key string) string {
		return map[string]string{"POD_NAME": name, "NODE_IP": "fd00::1"}[key]
	}}
	must.Succeed(t, p.write(specFile, must.Get(json.Marshal(s))), p.load())
	for name, text := range files {
		must.Succeed(t, p.write(name, []byte(text)))
	}
	return p
}

func TestPreStopEndsAtItsDeadline(t *testing.T) {
	s := three()
	s.TLS = true // without a keystore no broker can be asked, so the check goes on for answerPatience
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	expect(t, newPod(t, s, "q-0", nil).preStop(ctx), "gave up waiting until q-0 can stop: no broker has answered")
}

func TestProperties(t *testing.T) {
	s := three()
	s.Brokers, s.Settings = 5, map[string]any{"log.retention.bytes": 1 << 40}
	s.External.Host, s.External.Port, s.External.PortSteps = "{nodeIP}", 31090, true
	for name, want := range map[string][3]string{
		"q-2": {"2", "broker,controller", "EXTERNAL://[fd00::1]:31092,CONTROLLER://q-2.q.ns.svc:9093"},
		"q-4": {"4", "broker", "INTERNAL://q-4.q.ns.svc:9094,EXTERNAL://[fd00::1]:31094"},
	} {
		p := newPod(t, s, name, nil)
		must.Succeed(t, p.prepare(t.Context()))
		v := must.Get(serverconfig.Read(p.path(serverFile))).Values
		if v["node.id"] != want[0] || v["process.roles"] != want[1] || !strings.HasSuffix(v["advertised.listeners"], want[2]) || v["log.retention.bytes"] != "1099511627776" {
			t.Errorf("%s: %v", name, v)
		}
	}
}

func TestOnlyAPodsOwnListenersGetLogins(t *testing.T) {
	ca := must.Get(certgen.NewAuthority("ca", time.Hour))
	leaf := must.Get(ca.Issue("node", time.Hour, "*.q.ns.svc", "*.q-controller.ns.svc"))
	files := map[string]string{tlsDir + "/tls.key": leaf.KeyPEM, tlsDir + "/tls.crt": leaf.CertPEM, tlsDir + "/ca.crt": ca.CertPEM}
	for _, c := range []struct {
		pod, externalHost string
		settings          int
	}{{"q-0", "", 2}, {"q-0", "{nodeIP}", 4}, {"q-controller-0", "{nodeIP}", 0}} {
		s := three()
		s.Separate, s.TLS, s.Users, s.External.Host, s.External.Port = true, true, true, c.externalHost, 9095
		p := newPod(t, s, c.pod, files)
		must.Succeed(t, p.prepare(t.Context()))
		if text := string(must.Get(os.ReadFile(p.path(serverFile)))); strings.Count(text, "sasl.jaas.config") != c.settings {
			t.Errorf("%+v:\n%s", c, text)
		}
	}
}

func TestBadInputTouchesNoVolume(t *testing.T) {
	ca, other := must.Get(certgen.NewAuthority("ca", time.Hour)), must.Get(certgen.NewAuthority("other", time.Hour))
	good, misnamed := must.Get(ca.Issue("node", time.Hour, "*.q.ns.svc")), must.Get(ca.Issue("node", time.Hour, "q.ns.svc"))
	for _, c := range []struct{ key, crt, ca, setting, want string }{
		{good.KeyPEM, "\ufeff" + strings.ReplaceAll(good.CertPEM, "\n", "\r\n"), ca.CertPEM, "", ""},
		{good.KeyPEM, good.CertPEM, "", "", "needs the key ca.crt"},
		{misnamed.KeyPEM, good.CertPEM, ca.CertPEM, "", "tls.crt and tls.key"},
		{good.KeyPEM, good.CertPEM, other.CertPEM, "", "valid under ca.crt"},
		{misnamed.KeyPEM, misnamed.CertPEM, ca.CertPEM, "", "needs the name *.q.ns.svc"},
		{good.KeyPEM, good.CertPEM, ca.CertPEM, "log.retention.hours", "log.retention.hours"},
		{good.KeyPEM, good.CertPEM, ca.CertPEM, "super.users", "super.users is set by the chart"},
	} {
		s, files := three(), map[string]string{tlsDir + "/tls.key": c.key, tlsDir + "/tls.crt": c.crt}
		if s.TLS = true; c.ca != "" {
			files[tlsDir+"/ca.crt"] = c.ca
		}
		if c.setting != "" {
			s.Settings = map[string]any{c.setting: "soon"}
		}
		p := newPod(t, s, "q-0", files)
		if c.want == "" {
			expect(t, p.prepare(t.Context()), "")
		} else {
			expect(t, p.start(t.Context()), c.want)
		}
		if _, err := os.Stat(p.path(dataDir)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%q: the volume was written: %v", c.want, err)
		}
	}
}

func TestReadUsers(t *testing.T) {
	s := three()
	s.Users = true
	files := map[string]string{usersDir + "/shop": "\ufeffsecret\r\n", filepath.Join(usersDir, "..data/shop"): "x"}
	users, err := newPod(t, s, "", files).readUsers(t.Context())
	if err != nil || len(users) != 1 || users["shop"] != "secret" {
		t.Error(users, err)
	}
	_, err = newPod(t, s, "", map[string]string{usersDir + "/shop": "\n"}).readUsers(t.Context())
	expect(t, err, "key shop")
}

func TestProbes(t *testing.T) {
	answers := make(chan int, 1)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "the node", <-answers) }))
	defer node.Close()
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	s := &probes{node: node.Listener.Addr().String()}
	defer s.serve(l, slog.New(slog.DiscardHandler))()
	ask := func(path string, nodeSays int, want string) {
		t.Helper()
		if nodeSays != 0 {
			answers <- nodeSays
		}
		_, err := get(t.Context(), l.Addr().String(), path)
		expect(t, err, want)
	}
	ask("/livez", 503, "") // until the node has answered once
	ask("/livez", 200, "")
	ask("/livez", 503, "the node")
	ask("/readyz", 0, "starting")
	expect(t, s.hold(errors.New("q-1 cannot stop")), "q-1")
	ask("/readyz", 0, "q-1 cannot stop")
	expect(t, s.hold(nil), "")
	ask("/readyz", 200, "")
	ask("/readyz", 503, "the node")
}

func FuzzSpec(f *testing.F) {
	f.Add(`{"name":"q","domain":"d","brokers":2,"controllers":3,"separate":true}`, "q-controller-2")
	f.Add(`{"name":"q-1","domain":"d","brokers":1,"controllers":1}`, "q-1-0")
	f.Fuzz(func(t *testing.T, text, name string) {
		s, err := parseSpec([]byte(text))
		if err != nil {
			return
		}
		if m, err := s.memberNamed(name); err == nil && s.podName(m) != name {
			t.Errorf("%q is taken for %s", name, s.podName(m))
		}
		voters := slices.DeleteFunc(s.members(), func(m member) bool { return !s.votes(m) })
		if m, err := s.memberNamed(s.podName(voters[0])); len(voters) != int(s.Controllers) || m != s.controller(0) || err != nil {
			t.Errorf("the voters are %v, the first is %v: %v", voters, m, err)
		}
	})
}
