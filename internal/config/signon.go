package config

import (
	"cmp"
	"slices"
	"strings"
)

// This file has the rules for the logins of an identity provider's accounts: single sign-on and OAUTHBEARER.

const (
	// LocalUsersKey lists the local users as whom an account of the provider may log in.
	LocalUsersKey = "sasl.oauthbearer.allowed.local.users"
	// Everybody is the wildcard in LocalUsersKey and in console.oidc.allowed.groups.
	Everybody = "*"

	oauthMechanism = "OAUTHBEARER"
	issuerURLKey   = "console.oidc.issuer.url"
	tokenPrefixKey = "sasl.oauthbearer.user.prefix"
)

// SASL returns the sasl.* values of a listener's mechanism.
func (l Layers) SASL(listener, mechanism string) map[string]string {
	prefix := ListenerPrefix(listener)
	return l.WithPrefix("sasl.", "", prefix, prefix+strings.ToLower(mechanism)+".")
}

func (l Layers) ownListeners() []ListenerAddress {
	all, err := Listeners(l.Static, "listeners")
	if err != nil { // checkListeners reports it
		return nil
	}
	return all
}

// mechanisms returns those of one of the node's listeners.
func (l Layers) mechanisms(a ListenerAddress) (names []string) {
	if !strings.HasPrefix(a.Protocol, "SASL_") {
		return nil
	}
	const key = "sasl.enabled.mechanisms"
	for name := range strings.SplitSeq(cmp.Or(l.Static[ListenerPrefix(a.Name)+key], l.Of(key).Text), ",") {
		names = append(names, trim(name))
	}
	return names
}

func (l Layers) hasSingleSignOn() bool {
	return l.Of(issuerURLKey).Text != "" && l.Of("console.listener").Text != ""
}

// SignOnPrefix is the text before the name of each user of single sign-on.
func (l Layers) SignOnPrefix() string {
	return cmp.Or(l.Of("console.oidc.user.prefix").Text, l.SASL(ConsoleListener, oauthMechanism)[tokenPrefixKey])
}

// NodesUseOAuthAt reports whether the nodes log in to each other by OAuth at a listener.
func (l Layers) NodesUseOAuthAt(listener string) bool {
	byBrokers := listener == l.InterBrokerListener() && l.Of("sasl.mechanism.inter.broker.protocol").Text == oauthMechanism
	byAllNodes := listener == l.ControllerListener() && l.Of("sasl.mechanism.controller.protocol").Text == oauthMechanism
	return byBrokers || byAllNodes
}

// LocalLogins says which ways to log in a node knows of, apart from those of an identity provider.
type LocalLogins struct {
	Any          bool
	Certificates bool
	// Unlisted describes local users whose names the node cannot know, or is "".
	Unlisted string
}

// LocalLogins reads the node's listeners, and the one on which it reaches the controllers.
func (l Layers) LocalLogins() (logins LocalLogins) {
	add := func(listener string, mechanisms []string) {
		if l.Protocol(listener) == "SSL" {
			const key = "ssl.principal.mapping.rules"
			logins.Any, logins.Certificates = true, true
			if rules := l.WithPrefix("ssl.", "", ListenerPrefix(listener))[key]; rules != "" && rules != "DEFAULT" {
				logins.Unlisted = "a user of " + key
			}
		}
		if strings.HasPrefix(l.Protocol(listener), "SASL_") {
			logins.Any = logins.Any || slices.ContainsFunc(mechanisms, func(name string) bool { return name != oauthMechanism })
			if slices.Contains(mechanisms, "GSSAPI") {
				logins.Unlisted = "a Kerberos user"
			}
		}
	}
	for _, a := range l.ownListeners() {
		add(a.Name, l.mechanisms(a))
	}
	if !l.HasRole("controller") {
		add(l.ControllerListener(), []string{l.Of("sasl.mechanism.controller.protocol").Text})
	}
	if !l.HasRole("broker") && l.Of("authorizer.class.name").Text != "" {
		logins.Any, logins.Unlisted = true, "a user of the brokers' listeners"
	}
	return logins
}

// checkSingleSignOn refuses a single sign-on by which every account of the provider could use the cluster, unless that was chosen.
func checkSingleSignOn(_ map[string]string, l Layers) error {
	if !l.hasSingleSignOn() || len(l.Of("console.oidc.allowed.groups").Items()) > 0 {
		return nil
	}
	const remedy = "set console.oidc.allowed.groups to * for everybody, or to the groups that may sign in, " +
		"and sasl.oauthbearer.groups.claim.name to the claim that lists them"
	switch {
	case l.Of("authorizer.class.name").Text == "":
		return refuse(l.Of(issuerURLKey), "without ACLs, every account of the provider could do everything: "+remedy)
	case l.Of("allow.everyone.if.no.acl.found").Bool():
		return refuse(l.Of(issuerURLKey),
			"with allow.everyone.if.no.acl.found, every account of the provider could use each resource that has no ACL: "+remedy)
	}
	return nil
}

// A bareLogin gives the provider's accounts names without a prefix, and has no LocalUsersKey.
type bareLogin struct {
	setting   Value // turns the login on
	prefixKey string
}

func (l Layers) bareLogins() (all []bareLogin) {
	for _, a := range l.ownListeners() {
		sasl := l.SASL(a.Name, oauthMechanism)
		_, chosen := sasl[LocalUsersKey]
		if !slices.Contains(l.mechanisms(a), oauthMechanism) || !checksSignatures(sasl) || chosen || sasl[tokenPrefixKey] != "" {
			continue
		}
		all = append(all, bareLogin{l.Of("listeners"), tokenPrefixKey})
	}
	if _, chosen := l.SASL(ConsoleListener, oauthMechanism)[LocalUsersKey]; l.hasSingleSignOn() && !chosen && l.SignOnPrefix() == "" {
		all = append(all, bareLogin{setting: l.Of(issuerURLKey), prefixKey: "console.oidc.user.prefix"})
	}
	return all
}

func (b bareLogin) remedy() string {
	return "set " + LocalUsersKey + " to the super users and other local users that are meant as accounts, as in User:a;User:b, " +
		"or leave it empty for none; or set " + b.prefixKey + "=sso/, and add that prefix to the accounts' names in ACLs and super.users"
}

// checkAccountNames asks for a choice where refusing the names of local users at each login would not be enough, or would lock the
// nodes out.
func checkAccountNames(_ map[string]string, l Layers) error {
	local := l.LocalLogins()
	for _, a := range l.ownListeners() {
		if local.Any && l.NodesUseOAuthAt(a.Name) && l.refusesEverySuperUser(a.Name) {
			return refuse(l.Of("listeners"), "the nodes log in to each other by OAuth, "+
				"which fails if their own names count as local users: "+
				"set "+LocalUsersKey+" to their names and the other super users that are meant as accounts, as in User:a;User:b")
		}
	}
	if bare := l.bareLogins(); len(bare) > 0 && local.Unlisted != "" {
		risk := "an account of the identity provider could get the rights of " + local.Unlisted + " by its name: "
		return refuse(bare[0].setting, risk+bare[0].remedy())
	}
	return nil
}

// refusesEverySuperUser reports whether a listener lets no account log in under the name of a super user, although there is one.
func (l Layers) refusesEverySuperUser(listener string) bool {
	sasl := l.SASL(listener, oauthMechanism)
	if !checksSignatures(sasl) || sasl[tokenPrefixKey] != "" || sasl[LocalUsersKey] == Everybody {
		return false
	}
	names := func(list string) []string {
		return slices.DeleteFunc(strings.Split(list, ";"), func(name string) bool { return trim(name) == "" })
	}
	isAllowed := func(super string) bool {
		return slices.ContainsFunc(names(sasl[LocalUsersKey]), func(allowed string) bool { return trim(allowed) == trim(super) })
	}
	supers := names(l.Static["super.users"])
	return len(supers) > 0 && !slices.ContainsFunc(supers, isAllowed)
}

// refusedAccounts warns that some accounts may be unable to log in, which they could with Kafka.
func refusedAccounts(l Layers) []string {
	bare := l.bareLogins()
	if len(bare) == 0 || !l.LocalLogins().Any {
		return nil
	}
	return []string{bare[0].setting.Option.Key + ": an account of the identity provider cannot log in if it has the name of a super user " +
		"or of a user with a password: " + bare[0].remedy()}
}

const handlerKey = "sasl.server.callback.handler.class"

func namesUnsecuredHandler(sasl map[string]string) bool {
	return strings.HasSuffix(sasl[handlerKey], ".OAuthBearerUnsecuredValidatorCallbackHandler")
}

func checksSignatures(sasl map[string]string) bool {
	return sasl["sasl.oauthbearer.jwks.endpoint.url"] != "" && !namesUnsecuredHandler(sasl)
}

// UncheckedTokens describes a listener that leaves out a check of OAuth tokens, although no setting asks for that.
type UncheckedTokens struct {
	Problem, Remedy string
	listeners       Value
}

// Refusal is the error of a new node, and of quire config check. A node that has run starts, so that an upgrade does not stop it.
func (u UncheckedTokens) Refusal() error { return refuse(u.listeners, u.Problem+": "+u.Remedy) }

// FindUncheckedTokens takes static values that include the entries of the JAAS file.
func FindUncheckedTokens(static map[string]string) (all []UncheckedTokens) {
	l := Layers{Static: Complete(static)}
	for _, a := range l.ownListeners() {
		if !slices.Contains(l.mechanisms(a), oauthMechanism) {
			continue
		}
		sasl := l.SASL(a.Name, oauthMechanism)
		require := func(needed, unless, problem string) {
			if sasl[needed] == "" && !strings.EqualFold(sasl[unless], "true") {
				remedy := "set " + needed + ", or " + unless + "=true if that is what you want"
				all = append(all, UncheckedTokens{"the listener " + a.Name + " " + problem, remedy, l.Of("listeners")})
			}
		}
		if checksSignatures(sasl) {
			require("sasl.oauthbearer.expected.issuer", "sasl.oauthbearer.allow.unverified.issuer",
				"accepts OAuth tokens of every issuer that shares the provider's keys")
		} else if sasl["sasl.jaas.config"] != "" && sasl[handlerKey] == "" { // a handler class says what is meant
			require("sasl.oauthbearer.jwks.endpoint.url", "sasl.oauthbearer.allow.unsigned.tokens",
				"accepts unsigned OAuth tokens, with which anybody can log in as any user")
		}
	}
	return all
}

func localUserList(list string) string {
	if list == Everybody {
		return ""
	}
	return principalList(list)
}
