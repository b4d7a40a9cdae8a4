package config

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// CheckDynamic checks the values that a broker (own: by its id; else the cluster default) would have stored, as Kafka's broker does before it
// asks the controller: what may change at run time, types and ranges, and what the change would make of this node. now is what holds today.
func CheckDynamic(stored map[string]string, own bool, now Layers) error {
	var fixed, unprefixed, perBroker []string
	for key := range stored {
		base, prefixed := Base(key)
		if o, ok := Lookup(Broker(), key); ok {
			switch o.Mode {
			case ReadOnly:
				fixed = append(fixed, key)
			case PerListener:
				unprefixed = append(unprefixed, key)
			case PerBroker:
				perBroker = append(perBroker, key)
			}
		} else if prefixed && !slices.Contains(clusterListenerKeys, base) {
			perBroker = append(perBroker, key)
		}
	}
	if len(fixed) > 0 {
		return refuseKeys("Cannot update these configs dynamically", fixed)
	}
	if len(unprefixed) > 0 {
		return refuseKeys("These security configs can be dynamically updated only per-listener using the listener prefix", unprefixed)
	}
	before := now.DynamicDefault
	if own {
		before = now.DynamicBroker
	}
	for _, key := range slices.Sorted(maps.Keys(stored)) {
		if o, ok := BrokerOption(key); ok {
			if text := variable().FindString(stored[key]); text != "" && stored[key] != before[key] {
				if o.Sensitive() {
					text = "[hidden]"
				}
				return invalid(key, text, "Quire resolves config provider variables only in server.properties")
			}
			if err := o.Validate(stored[key]); err != nil {
				return err
			}
			if stored[key] != before[key] && ClosesListeners(key, stored[key]) {
				return &InvalidError{key, stored[key], "Invalid " + o.Key + " 0"}
			}
			if err := checkProtection(o, key, stored[key]); err != nil && stored[key] != before[key] {
				return err
			}
		}
	}
	if !own && len(perBroker) > 0 {
		return refuseKeys("Cannot update these configs at default cluster level, broker id must be specified", perBroker)
	}
	if err := checkRegistry(before, stored); err != nil {
		return err
	}
	next := now
	if own {
		next.DynamicBroker = stored
	} else {
		next.DynamicDefault = stored
	}
	return checkEffect(now, next)
}

// ClosesListeners reports whether a value would refuse every connection, including the one that could undo it.
func ClosesListeners(key, value string) bool {
	base, _ := Base(key)
	n, err := strconv.Atoi(trim(value))
	return err == nil && n == 0 && (base == "max.connections" || base == "max.connection.creation.rate")
}

// clusterListenerKeys may have a listener's prefix in the cluster default.
var clusterListenerKeys = []string{"max.connections", "max.connection.creation.rate", "num.network.threads"}

func refuseKeys(rule string, keys []string) error {
	javaSetOrder(keys)
	return &InvalidError{Key: keys[0], Message: rule + ": [" + strings.Join(keys, ", ") + "]"}
}

// javaSetOrder sorts keys as a java.util.HashSet of them prints, so that messages are the same to the letter.
func javaSetOrder(keys []string) {
	buckets := 16
	for len(keys) > buckets*3/4 {
		buckets *= 2
	}
	place := func(s string) int {
		var h uint32
		for i := range len(s) {
			h = 31*h + uint32(s[i])
		}
		return int((h ^ h>>16) & uint32(buckets-1))
	}
	slices.SortFunc(keys, func(a, b string) int {
		if d := place(a) - place(b); d != 0 {
			return d
		}
		return strings.Compare(a, b) // Kafka's order here is that of insertion, which nobody can rely on
	})
}

// resized are the pools that Kafka changes while it runs: to no less than half and no more than double at a time.
var resized = []string{
	"num.io.threads", "num.network.threads", "num.replica.fetchers", "num.recovery.threads.per.data.dir", "background.threads",
	"remote.log.reader.threads", "remote.log.manager.copier.thread.pool.size", "remote.log.manager.expiration.thread.pool.size",
	"remote.log.manager.follower.thread.pool.size",
}

// atStart are options that Kafka changes at run time and this version of Quire does not.
var atStart = slices.Concat([]string{"config.providers"}, accessAtStart, []string{"num.recovery.threads.per.data.dir"})

// accessAtStart are those of them that decide who can connect.
var accessAtStart = []string{"listeners", "listener.security.protocol.map", "sasl.enabled.mechanisms", "sasl.kerberos.principal.to.local.rules"}

func checkEffect(now, next Layers) error {
	if err := checkTimes(nil, next); err != nil {
		return err
	}
	if err := checkCleaner(nil, next); err != nil {
		return err
	}
	if err := checkConnectionsPerIP(nil, next); err != nil {
		return err
	}
	if err := checkCopyLag(topicValues(nil, next), "log."); err != nil {
		return err
	}
	// A node starts with values that break these rules, and must still take other changes then.
	for _, check := range []func(Layers) error{checkAssignmentIntervals, checkLocalRetention} {
		if err := check(next); err != nil && check(now) == nil {
			return err
		}
	}
	for _, key := range resized {
		is, will := now.Of(key), next.Of(key)
		if m := resize(is.Int64(), will.Int64()); m != "" {
			return &InvalidError{key, will.Text, fmt.Sprintf("Dynamic thread count update validation failed for %s=%s, %s", key, will.Text, m)}
		}
	}
	switch is, will := now.Of("log.cleaner.threads").Int64(), next.Of("log.cleaner.threads"); {
	case will.Int64() == is:
	case will.Int64() < 1:
		return &InvalidError{will.Option.Key, will.Text, "Log cleaner threads should be at least 1"}
	case will.Int64() < is/2:
		return &InvalidError{will.Option.Key, will.Text, fmt.Sprintf("Log cleaner threads cannot be reduced to less than half the current value %d", is)}
	case will.Int64() > is*2:
		return &InvalidError{will.Option.Key, will.Text, fmt.Sprintf("Log cleaner threads cannot be increased to more than double the current value %d", is)}
	}
	// Kafka would open and close sockets, or resize a pool, here. To store such a change and go on as before would be a lie, so it is refused.
	for _, key := range atStart {
		if is, will := now.Of(key), next.Of(key); is.Text != will.Text {
			return refuseAtStart(will.Option, key, will.Text)
		}
	}
	before, after := now.IgnoredSASL(), next.IgnoredSASL()
	for _, key := range slices.Sorted(maps.Keys(after)) {
		if was, stored := before[key]; !stored || was != after[key] {
			o, _ := BrokerOption(key)
			return refuseAtStart(o, key, after[key])
		}
	}
	return nil
}

func checkAssignmentIntervals(l Layers) error {
	for _, protocol := range []string{"consumer", "share", "streams"} {
		key := protocol + ".assignment.interval.ms"
		v := l.Of("group." + key)
		if rule := outOfBounds(key, v, l); rule != "" {
			return refuse(v, "Value must be "+rule)
		}
	}
	return nil
}

func checkLocalRetention(l Layers) error {
	for _, key := range []string{"retention.bytes", "retention.ms"} {
		total, local := topicValues(nil, l)(key).Int64(), l.Of("log.local."+key)
		if total >= 0 && (local.Int64() == -1 || local.Int64() > total) {
			return refuse(local, fmt.Sprintf("Value must not be -1 or more than log.%s, which is %d", key, total))
		}
	}
	return nil
}

// IgnoredSASL returns the listeners' dynamic SASL settings that differ from the static ones. Only Kafka stores and applies those.
func (l Layers) IgnoredSASL() map[string]string {
	ignored := map[string]string{}
	for _, stored := range []map[string]string{l.DynamicDefault, l.DynamicBroker} {
		for key, value := range stored {
			base, prefixed := Base(key)
			o, known := BrokerOption(key)
			if !prefixed || !known || o.Inert() || !strings.HasPrefix(base, "sasl.") && base != "connections.max.reauth.ms" {
				continue
			}
			if is, ok := l.Static[key]; !ok || is != value {
				ignored[key] = value
			}
		}
	}
	return ignored
}

// CheckStoredAccess refuses dynamic values that decide who can connect and that differ from the static ones.
// Only Kafka applies those, so a password that they replaced would be valid again.
func (l Layers) CheckStoredAccess() error {
	ignored, keys := l.IgnoredSASL(), []string(nil)
	stored := map[string]string{}
	maps.Copy(stored, l.DynamicDefault)
	maps.Copy(stored, l.DynamicBroker)
	for _, key := range slices.Sorted(maps.Keys(stored)) {
		if _, sasl := ignored[key]; (sasl || slices.Contains(accessAtStart, key)) && !l.matchesStatic(key, stored[key]) {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	return fmt.Errorf("the cluster's metadata has dynamic values for %s, which decide who can connect and which Quire reads only from server.properties: "+
		"set the same values there and start again. `kafka-dump-log --cluster-metadata-decoder --files FILE` prints them from the .log and "+
		".checkpoint files in __cluster_metadata-0. Before you change them later, remove the dynamic values with `kafka-configs --alter --delete-config`",
		strings.Join(keys, ", "))
}

// matchesStatic reports whether a dynamic value, with its variables resolved, equals the static one.
func (l Layers) matchesStatic(key, value string) bool {
	properties := map[string]string{}
	maps.Copy(properties, l.Static)
	properties[key] = value
	if resolved, err := ResolveProviders(properties); err == nil {
		value = resolved[key]
	}
	static, set := l.Static[key]
	return set && trim(value) == trim(static)
}

func refuseAtStart(o *Option, key, value string) error {
	if o.Sensitive() {
		value = "[hidden]"
	}
	return &InvalidError{key, value, fmt.Sprintf("Invalid value %s for configuration %s: Quire reads it only at startup; change server.properties and restart", value, key)}
}

func resize(is, will int64) string {
	switch {
	case will == is:
		return ""
	case will < 1:
		return "value should be at least 1"
	case will < is/2:
		return fmt.Sprintf("value should be at least half the current value %d", is)
	case will > is*2:
		return fmt.Sprintf("value should not be greater than double the current value %d", is)
	}
	return ""
}

// Unapplied returns the keys of dynamic values that Kafka stored, and that Quire would not apply as Kafka does.
func (l Layers) Unapplied() (keys []string) {
	for key := range l.IgnoredSASL() {
		keys = append(keys, key)
	}
	for _, values := range []map[string]string{l.DynamicDefault, l.DynamicBroker} {
		for key, value := range values {
			if variable().MatchString(value) || (slices.Contains(atStart, key) && value != l.Static[key]) {
				keys = append(keys, key)
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
