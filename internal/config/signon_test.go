package config

import (
	"fmt"
	"strings"
	"testing"
)

const (
	withSignOn = "console.oidc.issuer.url=https://login.example "
	withACLs   = "authorizer.class.name=" + StandardAuthorizer + " "
	withOAuth  = "listeners=SASL_SSL://:1 inter.broker.listener.name=SASL_SSL sasl.enabled.mechanisms=OAUTHBEARER " +
		"listener.name.sasl_ssl.oauthbearer.sasl.jaas.config=module "
	withKeys = withOAuth + "sasl.oauthbearer.jwks.endpoint.url=https://login.example "
)

func TestWhomAProvidersLoginsAdmitMustBeChosen(t *testing.T) {
	const (
		scram    = "sasl.enabled.mechanisms=OAUTHBEARER,SCRAM-SHA-256 "
		kerberos = "sasl.enabled.mechanisms=OAUTHBEARER,GSSAPI "
		byNodes  = "sasl.mechanism.inter.broker.protocol=OAUTHBEARER super.users=User:kafka;User:admin "
		mapped   = "listeners=SSL://:1 inter.broker.listener.name=SSL ssl.principal.mapping.rules=RULE:^(.*)$/$1/ "
	)
	for _, row := range []struct {
		settings, refusal string
		warns             bool
	}{
		{settings: withSignOn, refusal: "set console.oidc.allowed.groups"},
		{settings: withSignOn + withACLs + "allow.everyone.if.no.acl.found=true", refusal: "set console.oidc.allowed.groups"},
		{settings: withSignOn + withACLs},
		{settings: withSignOn + "console.oidc.allowed.groups=*"},
		{settings: withSignOn + "console.listener="},
		{settings: withSignOn + withACLs + mapped, refusal: "console.oidc.user.prefix"},
		{settings: withSignOn + withACLs + mapped + "console.oidc.user.prefix=sso/"},
		{settings: withKeys + withACLs + byNodes},
		{settings: withKeys + scram, warns: true},
		{settings: withKeys + scram + LocalUsersKey + "="},
		{settings: withKeys + scram + byNodes, refusal: LocalUsersKey},
		{settings: withKeys + scram + byNodes + LocalUsersKey + "=User:kafka"},
		{settings: withKeys + scram + byNodes + LocalUsersKey + "=*"},
		{settings: withKeys + scram + byNodes + LocalUsersKey + "=", refusal: "their own names"},
		{settings: withKeys + scram + byNodes + LocalUsersKey + "=User:ann", refusal: "their own names"},
		{settings: withKeys + kerberos, refusal: "Kerberos"},
		{settings: withKeys + kerberos + "listener.name.sasl_ssl.oauthbearer.sasl.oauthbearer.user.prefix=sso/"},
		{settings: withOAuth + kerberos + byNodes},
		{settings: LocalUsersKey + "=kafka", refusal: "principalType"},
	} {
		warnings, err := CheckStatic(pairsOf(row.settings))
		if (err == nil) != (row.refusal == "") || !strings.Contains(fmt.Sprint(err), row.refusal) {
			t.Errorf("%s: got %v, want %q", row.settings, err, row.refusal)
		}
		if warned := strings.Contains(fmt.Sprint(warnings), LocalUsersKey); warned != row.warns {
			t.Errorf("%s: the warnings are %q", row.settings, warnings)
		}
	}
}

func TestWhichListenersLeaveTokensUnchecked(t *testing.T) {
	const unsecured = "sasl.server.callback.handler.class=" +
		"org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"
	for _, row := range [][2]string{
		{withOAuth, "sasl.oauthbearer.allow.unsigned.tokens"},
		{withOAuth + "sasl.oauthbearer.allow.unsigned.tokens=true", ""},
		{withOAuth + "listener.name.sasl_ssl.oauthbearer." + unsecured, ""},
		{withOAuth + "listener.name.sasl_ssl.sasl.enabled.mechanisms=PLAIN", ""},
		{withKeys, "sasl.oauthbearer.expected.issuer"},
		{withKeys + "sasl.oauthbearer.allow.unsigned.tokens=true", "sasl.oauthbearer.expected.issuer"},
		{withKeys + "sasl.oauthbearer.allow.unverified.issuer=true", ""},
		{withKeys + "listener.name.sasl_ssl.sasl.oauthbearer.expected.issuer=i", ""},
	} {
		found := FindUncheckedTokens(pairsOf(row[0]))
		if (len(found) == 0) != (row[1] == "") || (len(found) > 0 && !strings.Contains(found[0].Refusal().Error(), row[1])) {
			t.Errorf("%s: got %v, want %q", row[0], found, row[1])
		}
	}
}
