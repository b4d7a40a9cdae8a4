package config

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/memory"
)

// whole is what makes a node of nothing: both roles, one listener on the loopback, and files in ./data.
// node.id is not among it: a directory that is already formatted says who it is, and a new one gets 1.
var whole = map[string]string{
	"process.roles":             "broker,controller",
	"controller.listener.names": "CONTROLLER",
	"listeners":                 "PLAINTEXT://127.0.0.1:9092",
	"log.dirs":                  "data",
}

// singleNode replaces Kafka's defaults for internal topics, which one broker could not hold.
var singleNode = map[string]string{
	"offsets.topic.replication.factor":                 "1",
	"transaction.state.log.replication.factor":         "1",
	"transaction.state.log.min.isr":                    "1",
	"share.coordinator.state.topic.replication.factor": "1",
	"share.coordinator.state.topic.min.isr":            "1",
}

// Complete returns static with what it leaves out filled in, so that no key at all makes a whole node. node.id and broker.id say the same,
// once either is there, as in Kafka. A file that names listeners or directories keeps its own.
func Complete(static map[string]string) map[string]string {
	full := maps.Clone(whole)
	if static["log.dir"] != "" {
		delete(full, "log.dirs")
	}
	for key, value := range static {
		if _, known := BrokerOption(key); known {
			value = trim(value)
		}
		full[key] = value
	}
	if !(Layers{Static: full}).Clustered() {
		for key, value := range singleNode {
			if _, set := full[key]; !set {
				full[key] = value
			}
		}
	}
	node, broker := full["node.id"], full["broker.id"]
	switch {
	case node == "" && broker != "":
		full["node.id"] = broker
	case node != "" && broker == "":
		full["broker.id"] = node
	}
	return full
}

// InternalTopicDefaults returns what replaces the single-node defaults in Complete(static) once other brokers have joined:
// Kafka's defaults, as far as that many brokers can meet them.
func InternalTopicDefaults(static map[string]string, brokers int) map[string]string {
	full, defaults := Complete(static), map[string]string{}
	implied := func(key string) bool { return static[key] == "" && full[key] != "" }
	replicas := DefaultReplicas(brokers)
	for key := range singleNode {
		if topic, isFactor := strings.CutSuffix(key, "replication.factor"); isFactor && implied(key) {
			if defaults[key] = strconv.Itoa(replicas); implied(topic + "min.isr") {
				defaults[topic+"min.isr"] = strconv.Itoa(max(replicas-1, 1))
			}
		}
	}
	return defaults
}

// A ListenerAddress is one of listeners or advertised.listeners.
type ListenerAddress struct {
	Name     string // upper case, such as PLAINTEXT
	Host     string // "": every interface
	Port     uint16
	Protocol string // by listener.security.protocol.map
}

// String is the form that the properties have.
func (a ListenerAddress) String() string {
	return a.Name + "://" + net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port)))
}

// IsLoopback reports whether a host is localhost or a loopback address. It resolves no names.
func IsLoopback(host string) bool {
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

// Listeners reads a list of NAME://host:port by the protocol map of static.
func Listeners(static map[string]string, key string) ([]ListenerAddress, error) {
	o, ok := Lookup(Broker(), key)
	if !ok {
		return nil, fmt.Errorf("config: no option %s", key)
	}
	protocols, err := protocolMap(Layers{Static: static})
	if err != nil {
		return nil, err
	}
	v := BrokerValue(o, Layers{Static: static})
	var all []ListenerAddress
	for _, item := range v.Items() {
		name, address, ok := strings.Cut(item, "://")
		host, port, err := net.SplitHostPort(address)
		n, portErr := strconv.ParseUint(port, 10, 16)
		if !ok || name == "" || err != nil || portErr != nil {
			return nil, &InvalidError{key, item, "Unable to parse " + item + " to a broker endpoint"}
		}
		a := ListenerAddress{Name: strings.ToUpper(name), Host: host, Port: uint16(n)}
		if a.Protocol, ok = protocols[a.Name]; !ok {
			return nil, &UnmappedListenerError{&InvalidError{key, item, "No security protocol defined for listener " + a.Name}, a.Name}
		}
		for _, b := range all {
			if a.Name == b.Name {
				return nil, &InvalidError{key, v.Text, "Each listener must have a different name, " + key + ": " + v.Text}
			}
			if key == "listeners" && a.Port == b.Port && a.Port != 0 && a.Host == b.Host {
				return nil, &InvalidError{key, v.Text, "Each listener must have a different port, " + key + ": " + v.Text}
			}
		}
		all = append(all, a)
	}
	return all, nil
}

// protocolMap reads listener.security.protocol.map. As in Kafka, names of the controller's listeners that a default map lacks speak PLAINTEXT.
func protocolMap(l Layers) (map[string]string, error) {
	v := l.Of("listener.security.protocol.map")
	protocols := map[string]string{}
	for _, item := range splitMap(v.Text) {
		name, protocol, ok := strings.Cut(item, ":")
		name, protocol = strings.ToUpper(trim(name)), strings.ToUpper(trim(protocol))
		if !ok {
			message := fmt.Sprintf("%s needs NAME:PROTOCOL between its commas, not %q", v.Option.Key, item)
			return nil, &InvalidError{v.Option.Key, item, message}
		}
		if !slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, protocol) {
			return nil, &InvalidError{v.Option.Key, item, "No enum constant org.apache.kafka.common.security.auth.SecurityProtocol." + protocol +
				" in listener.security.protocol.map: " + v.Text}
		}
		protocols[name] = protocol
	}
	if v.Source == Default {
		for _, name := range l.Of("controller.listener.names").Items() {
			if _, ok := protocols[strings.ToUpper(name)]; !ok {
				protocols[strings.ToUpper(name)] = "PLAINTEXT"
			}
		}
	}
	return protocols, nil
}

// IgnoredWarning starts the warning that lists the settings without effect.
const IgnoredWarning = "accepted without effect in this version: "

// CheckStatic checks a broker's static values: unknown keys as warnings that name the nearest known one, impossible values and Kafka's cross checks
// as an error naming key, value and rule. static is as the user wrote it, not completed.
func CheckStatic(static map[string]string) (warnings []string, err error) {
	var inert []string
	for _, key := range slices.Sorted(maps.Keys(static)) {
		o, ok := BrokerOption(key)
		if !ok {
			if w := unknown(printable(key)); w != "" && key != "" {
				warnings = append(warnings, w)
			}
			continue
		}
		if err := o.Validate(static[key]); err != nil {
			return warnings, err
		}
		if o.Inert() && checkProtection(o, key, static[key]) == nil { // checkGuards refuses the others
			inert = append(inert, key)
		}
	}
	if len(inert) > 0 {
		warnings = append(warnings, IgnoredWarning+strings.Join(inert, ", "))
	}
	l := Layers{Static: Complete(static)}
	for _, check := range crossChecks {
		if err := check(static, l); err != nil {
			return warnings, err
		}
	}
	warnings = slices.Concat(warnings, ignoredPlugins(static), ignoredPrefixes(l), closedMetrics(l), refusedAccounts(l))
	return append(warnings, beyondMemory(static, memory.Process())...), nil
}

// Recognized reports whether a key of server.properties is a setting, or belongs to a plug-in.
func Recognized(key string) bool {
	_, ok := BrokerOption(key)
	return ok || unknown(key) == ""
}

// DescribeUnknown is the warning about a key that is not Recognized. It names the setting that was probably meant.
func DescribeUnknown(key string) string { return unknown(printable(key)) }

// unknown is the warning about a key of no table, "" for those of plug-ins.
func unknown(key string) string {
	for _, prefix := range []string{"rsm.config.", "rlmm.config.", "config.providers."} {
		if strings.HasPrefix(key, prefix) {
			return ""
		}
	}
	switch o, ok := Lookup(Topic(), key); {
	case strings.HasPrefix(key, "zookeeper."):
		return key + ": unknown, since Kafka 4 has no ZooKeeper"
	case key == "confluent.schema.registry.url":
		return key + ": ignored; Quire validates records against its own schema registry, which schema.registry.listener turns on"
	case ok && len(o.Broker) > 0:
		return fmt.Sprintf("%s: this is a topic config; the broker config is %s", key, o.Broker[0])
	}
	if near := Nearest(Broker(), key); near != "" {
		return fmt.Sprintf("%s: unknown; did you mean %s?", key, near)
	}
	return key + ": unknown"
}

// Nearest returns the known key most like an unknown one, "" if none is like it.
func Nearest(table []Option, key string) string {
	// A third of the key may be wrong: more, and the guess would puzzle rather than help.
	best, least := "", len(key)/3+1
	for i := range table {
		if d := distance(key, table[i].Key, least); d < least {
			best, least = table[i].Key, d
		}
	}
	return best
}

// distance counts the insertions, deletions, changes and swaps of neighbours that turn a into b; limit or more is not told apart.
func distance(a, b string, limit int) int {
	if d := len(a) - len(b); d >= limit || -d >= limit {
		return limit
	}
	before, above, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range above {
		above[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		least := i
		for j := 1; j <= len(b); j++ {
			change := 1
			if a[i-1] == b[j-1] {
				change = 0
			}
			row[j] = min(above[j]+1, row[j-1]+1, above[j-1]+change)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
			least = min(least, row[j])
		}
		if least >= limit {
			return limit
		}
		before, above, row = above, row, before
	}
	return min(above[len(b)], limit)
}

// crossChecks are the rules over several keys. static is what the user wrote, l what it comes to.
var crossChecks = []func(static map[string]string, l Layers) error{
	checkIdentity, checkQuorum, checkListeners, checkPeerListeners, checkTimes, checkCleaner, checkReplication, checkGuards, checkLogDirs, checkRemoteURL, checkPorts, checkConnectionsPerIP,
	checkAdminPasswords, checkSingleSignOn, checkAccountNames,
}

func refuse(v Value, rule string) error {
	return &InvalidError{v.Option.Key, v.Text, fmt.Sprintf("Invalid value %s for configuration %s: %s", v.Text, v.Option.Key, rule)}
}

func checkListeners(static map[string]string, l Layers) error {
	listeners, err := Listeners(l.Static, "listeners")
	if err != nil {
		return err
	}
	advertised, err := Listeners(l.Static, "advertised.listeners")
	if err != nil {
		return err
	}
	controllers := l.Of("controller.listener.names")
	isController := func(name string) bool {
		return slices.ContainsFunc(controllers.Items(), func(c string) bool { return strings.EqualFold(c, name) })
	}
	var names []string
	brokers, served := 0, 0
	for _, a := range listeners {
		names = append(names, a.Name)
		if isController(a.Name) {
			served++
		} else {
			brokers++
		}
	}
	if !l.HasRole("broker") {
		if brokers > 0 {
			return refuse(l.Of("listeners"), "The listeners config must only contain KRaft controller listeners from controller.listener.names when process.roles=controller")
		}
		return nil
	}
	if brokers == 0 {
		return refuse(l.Of("listeners"), "There must be at least one broker listener. Perhaps all listeners appear in controller.listener.names?")
	}
	if _, named := static["controller.listener.names"]; named && served == 0 && l.HasRole("controller") {
		return refuse(controllers, "controller.listener.names must contain at least one value appearing in the 'listeners' configuration when running the KRaft controller role")
	}
	public := l.Of("advertised.listeners")
	clients := brokers
	if len(advertised) > 0 {
		clients = 0
	}
	for _, a := range advertised {
		switch {
		case a.Host == "0.0.0.0" || a.Host == "::":
			return refuse(public, "advertised.listeners cannot use the nonroutable meta-address 0.0.0.0. Use a routable IP address.")
		case !slices.Contains(names, a.Name):
			return refuse(public, fmt.Sprintf("advertised.listeners listener names must be equal to or a subset of the ones defined in listeners. Found %s. "+
				"The valid options based on the current configuration are %s", a.Name, strings.Join(names, ",")))
		case !isController(a.Name):
			clients++
		}
	}
	if clients == 0 {
		return refuse(public, "There must be at least one broker advertised listener. Perhaps all listeners appear in controller.listener.names?")
	}
	_, byName := static["inter.broker.listener.name"]
	_, byProtocol := static["security.inter.broker.protocol"]
	if byName && byProtocol {
		return refuse(l.Of("inter.broker.listener.name"), "Only one of inter.broker.listener.name and security.inter.broker.protocol should be set.")
	}
	if between := l.Of("inter.broker.listener.name"); byName {
		name := strings.ToUpper(between.Text)
		known := slices.Contains(names, name)
		if len(advertised) > 0 {
			known = slices.ContainsFunc(advertised, func(a ListenerAddress) bool { return a.Name == name })
		}
		if !known || isController(name) {
			return refuse(between, "inter.broker.listener.name must be a listener name defined in advertised.listeners, and none of controller.listener.names")
		}
	}
	return nil
}

func checkTimes(static map[string]string, l Layers) error {
	o, _ := Lookup(Topic(), "retention.ms")
	// 0 in any unit would delete every record as soon as it is written.
	if twin, unit, ok := supplier(o, l); ok {
		if v := BrokerValue(twin, l); v.Int64()*unit == 0 {
			return refuse(v, "log.retention.ms must be unlimited (-1) or, greater than or equal to 1")
		}
	}
	return nil
}

func checkCleaner(static map[string]string, l Layers) error {
	buffer, threads := l.Of("log.cleaner.dedupe.buffer.size"), l.Of("log.cleaner.threads")
	if n := threads.Int64(); n > 0 && buffer.Int64()/n <= 1<<20 {
		return &InvalidError{buffer.Option.Key, buffer.Text, "requirement failed: log.cleaner.dedupe.buffer.size must be at least 1MB per cleaner thread."}
	}
	return nil
}

func checkReplication(static map[string]string, l Layers) error {
	wait := l.Of("replica.fetch.wait.max.ms")
	if socket := l.Of("replica.socket.timeout.ms"); wait.Int64() > socket.Int64() {
		return refuse(socket, "replica.socket.timeout.ms should always be at least replica.fetch.wait.max.ms to prevent unnecessary socket timeouts")
	}
	if lag := l.Of("replica.lag.time.max.ms"); wait.Int64() > lag.Int64() {
		return refuse(wait, "replica.fetch.wait.max.ms should always be less than or equal to replica.lag.time.max.ms to prevent frequent changes in ISR")
	}
	return nil
}

// An UnmappedListenerError refuses a listener that listener.security.protocol.map lacks.
type UnmappedListenerError struct {
	*InvalidError
	Name string
}

func (e *UnmappedListenerError) Unwrap() error { return e.InvalidError }
