package config

import (
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// An InvisibleKeyError is a key that looks like a known one and is not.
type InvisibleKeyError struct{ Key, Visible string }

func (e *InvisibleKeyError) Error() string {
	return fmt.Sprintf("the key %+q has invisible or non-ASCII characters, so %s would not be set", e.Key, e.Visible)
}

// checkGuards refuses properties that would leave the node less protected than they say.
func checkGuards(static map[string]string, l Layers) error {
	for _, key := range slices.Sorted(maps.Keys(static)) {
		o, ok := BrokerOption(key)
		if !ok {
			visible := strings.Map(func(r rune) rune {
				if r <= ' ' || r > '~' {
					return -1
				}
				return r
			}, key)
			if _, ok := BrokerOption(visible); ok {
				return &InvisibleKeyError{key, visible}
			}
		}
		if err := checkIgnoredGuard(key, l); err != nil {
			return err
		} else if !ok {
			continue
		}
		if err := checkProtection(o, key, static[key]); err != nil {
			return err
		}
		for _, m := range variable().FindAllStringSubmatch(static[key], -1) {
			_, hasClass := static["config.providers."+m[1]+".class"]
			named := hasClass || slices.Contains([]string{"env", "file", "dir", "directory"}, m[1])
			if named && !slices.Contains(SplitList(static["config.providers"]), m[1]) {
				return invalid(key, m[0], "config.providers does not list "+m[1]+", so this text itself would be the value")
			}
		}
	}
	return nil
}

// checkConnectionsPerIP refuses a limit that would lock out every client, including the one that could undo it.
func checkConnectionsPerIP(_ map[string]string, l Layers) error {
	if v := l.Of("max.connections.per.ip"); v.Int64() == 0 && len(splitMap(l.Of("max.connections.per.ip.overrides").Text)) == 0 {
		return &InvalidError{v.Option.Key, v.Text, "requirement failed: max.connections.per.ip can be set to zero only if max.connections.per.ip.overrides property is set."}
	}
	return nil
}

func checkLogDirs(_ map[string]string, l Layers) error {
	v := l.Of("log.dirs")
	if v.Null {
		v = l.Of("log.dir")
	}
	var seen []string
	for _, dir := range v.Items() {
		abs, err := filepath.Abs(dir)
		if err != nil {
			return refuse(v, err.Error())
		}
		if slices.Contains(seen, abs) {
			return refuse(v, "Duplicate log directory found: "+dir)
		}
		seen = append(seen, abs)
	}
	if !l.HasRole("broker") { // as in Kafka
		return nil
	}
	return CheckCordoned(l)
}

// LogDirs returns log.dirs, or else log.dir.
func (l Layers) LogDirs() []string {
	if dirs := l.Of("log.dirs").Items(); len(dirs) > 0 {
		return dirs
	}
	return l.Of("log.dir").Items()
}

// CheckCordoned refuses a cordoned.log.dirs that names anything but the node's log directories.
func CheckCordoned(l Layers) error {
	v := l.Of("cordoned.log.dirs")
	for _, dir := range v.Items() {
		if v.Text != "*" && !slices.Contains(l.LogDirs(), dir) {
			return refuse(v, "it must be * alone, or entries of log.dirs; "+dir+" is neither")
		}
	}
	return nil
}

// HTTPListeners are the settings with the address of an HTTP server.
var HTTPListeners = []string{"admin.listener", "console.listener", "schema.registry.listener", "http.listener"}

// checkPorts refuses two addresses that cannot both be bound.
func checkPorts(static map[string]string, l Layers) error {
	all, err := Listeners(l.Static, "listeners")
	if err != nil {
		return err
	}
	for _, key := range HTTPListeners {
		if host, port, err := net.SplitHostPort(trim(static[key])); err == nil {
			n, _ := strconv.ParseUint(port, 10, 16) // validated by its row
			all = append(all, ListenerAddress{Name: key, Host: host, Port: uint16(n)})
		}
	}
	wildcard := func(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
	numeric := strings.NewReplacer("localhost", "127.0.0.1").Replace
	for i, a := range all {
		for _, b := range all[:i] {
			if a.Port == b.Port && a.Port != 0 && (numeric(a.Host) == numeric(b.Host) || wildcard(a.Host) || wildcard(b.Host)) {
				return refuse(l.Of("listeners"), fmt.Sprintf("%s and %s both use port %d", b.Name, a.Name, a.Port))
			}
		}
	}
	return nil
}

// ignoredPrefixes warns of listener.name.NAME.* keys that apply to no listener. Kafka ignores them silently.
func ignoredPrefixes(l Layers) (warnings []string) {
	protocols, _ := protocolMap(l) // validated by checkListeners
	httpNames := []string{AdminListener, ConsoleListener, SchemaRegistryListener, HTTPListener}
	for _, key := range slices.Sorted(maps.Keys(l.Static)) {
		if rest, ok := strings.CutPrefix(key, "listener.name."); ok {
			switch name, _, _ := strings.Cut(rest, "."); {
			case protocols[strings.ToUpper(name)] == "" && !slices.Contains(httpNames, strings.ToUpper(name)):
				warnings = append(warnings, printable(key)+": ignored; no listener is named "+printable(strings.ToUpper(name)))
			case name != strings.ToLower(name):
				warnings = append(warnings, printable(key)+": ignored; the prefix must name a listener in lower case")
			}
		}
	}
	return warnings
}

// UnmetReplication describes the replication factors in properties that exceed the number of brokers, each as "KEY: text".
// An internal topic among existing no longer depends on its setting.
func UnmetReplication(properties map[string]string, brokers int, existing ...string) (problems []string) {
	for _, c := range []struct{ key, topic, effect string }{
		{"offsets.topic.replication.factor", "__consumer_offsets", "__consumer_offsets cannot be created, so consumer groups hang"},
		{"transaction.state.log.replication.factor", "__transaction_state", "__transaction_state cannot be created, so transactions hang"},
		{"default.replication.factor", "", "topics cannot be created without an explicit replication factor"},
	} {
		if n, err := strconv.Atoi(trim(properties[c.key])); err == nil && n > brokers && !slices.Contains(existing, c.topic) {
			problems = append(problems, fmt.Sprintf("%s: %d replicas need %d brokers; with %d, %s", c.key, n, n, brokers, c.effect))
		}
	}
	return problems
}
