package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
)

// guardKeys matches the settings that decide who gets access, which cluster a node belongs to, or whether data is kept.
var guardKeys = lazy.Regexp(`^(ssl|sasl|security|authorizer|principal|super|allow|audit|admin|console|delegation|listener|listeners|` +
	`inter\.broker|controller\.(quorum\.(voters|bootstrap|auto)|listener)|process|connections\.max\.reauth|max\.connections?|` +
	`log\.(dirs?|retention|flush|cleanup|local)|metadata\.log\.dir|min\.insync|unclean|delete\.topic|auto\.create|offsets\.retention|remote\.log\.storage)(\.|$)|` +
	`\.(replication\.factor|min\.isr|policy\.class\.name)$`)

// Protects reports whether a key is a setting that protects data or access.
func Protects(key string) bool {
	o, ok := BrokerOption(key)
	return ok && guardKeys().MatchString(o.Key)
}

// openIfMisspelt are the settings without which a node works as usual, so that nobody notices their loss.
var openIfMisspelt = []string{
	"authorizer.class.name", "ssl.client.auth", "ssl.crl.location", "admin.users",
	"sasl.oauthbearer.jwks.endpoint.url", "sasl.oauthbearer.expected.audience", "sasl.oauthbearer.expected.issuer",
	"sasl.oauthbearer.groups.claim.name", "sasl.oauthbearer.user.prefix", "console.oidc.user.prefix", "console.oidc.allowed.groups",
}

// lossyIfMisspelt are the settings whose defaults keep fewer durable copies of a record, which shows only after a failure.
var lossyIfMisspelt = []string{"min.insync.replicas", "default.replication.factor", "log.flush.interval.messages", "log.flush.interval.ms"}

// typosMax is how many wrong characters a misspelt key may have.
const typosMax = 2

// GuardMeant returns the setting that protects data or access of which a key is another spelling, or "".
func GuardMeant(key string) string {
	key = strings.Trim(strings.ToLower(key), `"'`)
	for _, spelling := range []string{key, strings.NewReplacer("_", ".", "-", ".").Replace(key)} {
		if spelling = strings.TrimPrefix(strings.TrimPrefix(spelling, "kafka."), "cfg."); Protects(spelling) {
			return spelling
		}
	}
	base, _ := Base(key)
	for _, guard := range openIfMisspelt {
		if distance(base, guard, typosMax+1) <= typosMax {
			return strings.TrimSuffix(key, base) + guard
		}
	}
	return ""
}

// A Misspelling is an unknown key that was probably meant as a durability setting.
type Misspelling struct{ Key, Meant string }

// Refusal is the error of a new node, and of quire config check. A node with data starts, so that an upgrade does not stop it.
func (m Misspelling) Refusal() error { return refuseIgnored(m.Key, "write it as "+m.Meant) }

// MisspeltDurability returns the keys that resemble a durability setting which static does not have.
func MisspeltDurability(static map[string]string) (all []Misspelling) {
	for _, key := range slices.Sorted(maps.Keys(static)) {
		if _, known := BrokerOption(key); known || trim(static[key]) == "" {
			continue
		}
		for _, meant := range lossyIfMisspelt {
			if static[meant] == "" && distance(strings.Trim(strings.ToLower(key), `"'`), meant, typosMax+1) <= typosMax {
				all = append(all, Misspelling{key, meant})
			}
		}
	}
	return all
}

func refuseIgnored(key, rule string) error {
	return &InvalidError{key, "[hidden]", printable(key) + " protects data or access, and would be ignored: " + rule}
}

// checkProtection refuses a valid value that asks for a protection which this version lacks.
func checkProtection(o *Option, key, value string) error {
	if text, _ := o.parse(value); o.Key == "security.providers" && text != o.Default {
		return invalid(key, text, "this version of Quire cannot load Java security providers")
	}
	return nil
}

// NeedsJavaProvider returns the key among a listener's ssl.* settings that has other code than the JDK's check peers, or "".
func NeedsJavaProvider(ssl map[string]string) string {
	for key, plain := range map[string][]string{"ssl.provider": {"", "SUNJSSE"}, "ssl.trustmanager.algorithm": {"", "PKIX", "SUNPKIX", "X509", "X.509", "SUNX509"}} {
		if !slices.Contains(plain, strings.ToUpper(ssl[key])) {
			return key
		}
	}
	return ""
}

var pluginEncryption = lazy.Regexp(`^rsm\.config\.(.*\.)?(encryption|sse|kms)(\.|$)`)

// checkIgnoredGuard refuses a key without effect that was meant to protect data or access. Its value may be a secret.
func checkIgnoredGuard(key string, l Layers) error {
	value := trim(l.Static[key])
	_, known := BrokerOption(key)
	base, prefixed := Base(key)
	switch meant := GuardMeant(key); {
	case value == "":
	case pluginEncryption().MatchString(key):
		if l.Of("remote.log.storage.system.enable").Bool() && !strings.EqualFold(value, "false") && l.Static["rsm.config.encryption.enabled"] != "false" {
			return refuseIgnored(key, "Quire loads no storage plug-in; have the store encrypt, and remove the setting")
		}
	case meant == "" || meant == key || l.Static[meant] != "":
	case !known, prefixed && slices.Contains(openIfMisspelt, base) && value != "none":
		return refuseIgnored(key, "write it as "+meant)
	}
	return nil
}

// numberedBroker matches a host name such as kafka-2.
var numberedBroker = lazy.Regexp(`(?i)^[a-z_-]*(?:kafka|broker)[a-z_-]*0*(\d+)(\.|$)`)

// CheckZooKeeper refuses the properties of a ZooKeeper broker that seems to be one of several: each would form its own cluster.
func CheckZooKeeper(static map[string]string) error {
	if trim(static["zookeeper.connect"]) == "" || static["process.roles"] != "" {
		return nil
	}
	l := Layers{Static: Complete(static)}
	var sign string
	id := l.Of("node.id")
	advertised, _ := Listeners(l.Static, "advertised.listeners") // validated by checkListeners
	for _, a := range advertised {
		if m := numberedBroker().FindStringSubmatch(a.Host); m != nil && (m[1] != "1" || id.Text == "0") {
			sign = "the host name " + a.Host
		}
	}
	for _, key := range slices.Sorted(maps.Keys(static)) {
		if o, ok := Lookup(Broker(), key); ok && (strings.HasSuffix(key, ".replication.factor") || key == "min.insync.replicas") && BrokerValue(o, l).Int64() > 1 {
			sign = key + "=" + l.Static[key]
		}
	}
	if !id.Null && id.Int64() > 1 {
		sign = "the broker id " + id.Text
	}
	if sign == "" {
		return nil
	}
	return &InvalidError{"zookeeper.connect", l.Static["zookeeper.connect"], fmt.Sprintf("%s suggests several brokers, but Quire has no ZooKeeper, so each would form a cluster of its own: "+
		"set process.roles=broker,controller and set controller.quorum.voters=ID@HOST:PORT,... on each, or remove this setting if there is only one broker", sign)}
}
