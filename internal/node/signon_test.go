package node

import (
	"log/slog"
	"maps"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestOnlyANodeThatHasRunTakesUnsignedTokensUnasked(t *testing.T) {
	const allow = "sasl.oauthbearer.allow.unsigned.tokens"
	const jaas = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;"
	n := startNode(t, withLogins("sasl.enabled.mechanisms", "OAUTHBEARER", allow, "true",
		"listener.name.sasl.oauthbearer.sasl.jaas.config", jaas)...)
	must.Succeed(t, n.Close(t.Context()))
	o := n.options
	o.Properties = maps.Clone(o.Properties)
	delete(o.Properties, allow)
	must.Get(Start(guardtest.Context(t), o)).Abort()
	if found := findings.UncheckedTokens(1, o.Properties); len(found) != 1 {
		t.Errorf("the findings are %v", found)
	}

	o.FS = vfs.NewMem()
	n, err := Start(guardtest.Context(t), o)
	if err == nil {
		n.Abort()
		t.Fatal("a new node has started")
	} else if !strings.Contains(err.Error(), allow) {
		t.Errorf("the error lacks the remedy: %v", err)
	}
}

func TestWhichNamesAreLocalUsers(t *testing.T) {
	for _, row := range []struct {
		settings     []string
		prefix, want string
	}{
		{nil, "", "ANONYMOUS"},
		{withLogins(), "", "ANONYMOUS alice root sso/boss"},
		{withLogins(), "sso/", ""},
		{[]string{"listeners", "SSL://:1"}, "", "ANONYMOUS root CN=app sso/boss"},
		{[]string{"console.oidc.user.prefix", "sso/"}, "", "ANONYMOUS sso/boss sso/ann"},
	} {
		properties := local(append(row.settings, "super.users", "User:root;User:sso/boss;Group:ops")...)
		users := newLocalUsers(newConfiguration(slog.New(slog.DiscardHandler), properties), metadata.Empty)
		var got []string
		for _, name := range []string{"ANONYMOUS", "alice", "root", "CN=app", "sso/boss", "sso/ann", "ops", "YW5u=="} {
			if strings.HasPrefix(name, row.prefix) && users.IsLocalUser(name, row.prefix) {
				got = append(got, name)
			}
		}
		if strings.Join(got, " ") != row.want {
			t.Errorf("%+v: got %v", row, got)
		}
	}
}

func TestAScramCredentialDoesNotLockOutNodesThatUseOAuth(t *testing.T) {
	n := startScramNode(t)
	for mechanism, want := range map[string]bool{"OAUTHBEARER": false, "GSSAPI": true} {
		properties := local("listeners", "SASL_SSL://:1", "inter.broker.listener.name", "SASL_SSL", "super.users", "User:ann",
			"sasl.enabled.mechanisms", "OAUTHBEARER", "sasl.mechanism.inter.broker.protocol", mechanism)
		users := newLocalUsers(newConfiguration(slog.New(slog.DiscardHandler), properties), n.net.committed)
		if users.IsLocalUser("ann", "") != want || !users.IsLocalUser("bob", "") {
			t.Errorf("with %s between the nodes: want ann to be local: %t, and bob in any case", mechanism, want)
		}
	}
}
