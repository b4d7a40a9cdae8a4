package compose

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/config/container"
)

const (
	controllerListener = "CONTROLLER"
	controllerUser     = "quire-controller"
	controllerPort     = 9093
	votersMax          = 3
	defaultProtocols   = "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL"
)

// listenerHost matches a listener's host, which may have Compose's ${NAME:-DEFAULT}.
var listenerHost = lazy.Regexp(`://(\$\{[^}]*}|\[[^]]*]|[^:,])*:`)

// variable returns the variable of a setting: the one that is there, or else in the style of the service's image.
func (s *service) variable(setting string) string {
	plain, bitnami := "KAFKA_"+setting, "KAFKA_CFG_"+setting
	if find(s.env, bitnami).value != nil || find(s.env, plain).value == nil && s.isBitnami() {
		return bitnami
	}
	return plain
}

func (s *service) isBitnami() bool {
	return slices.ContainsFunc(s.env, func(e entry) bool { return strings.HasPrefix(e.name, "KAFKA_CFG_") })
}

func (s *service) get(setting string) string {
	text, _ := find(s.env, s.variable(setting)).text()
	return strings.TrimSpace(text)
}

func (s *service) put(setting, value string) { s.set[s.variable(setting)] = value }

// planClusters decides the variables of the brokers that use ZooKeeper.
func planClusters(brokers []*service) (notes []string, _ error) {
	var order []string
	clusters := map[string][]*service{} // by ZooKeeper
	for _, s := range brokers {
		hidden := find(s.fields, "env_file").value != nil || find(s.fields, "extends").value != nil
		for _, setting := range []string{"ZOOKEEPER_CONNECT", "BROKER_ID", "LISTENERS", "ADVERTISED_LISTENERS", "LISTENER_SECURITY_PROTOCOL_MAP", "INTER_BROKER_LISTENER_NAME"} {
			_, known := find(s.env, s.variable(setting)).text()
			hidden = hidden || !known
		}
		switch connect := s.get("ZOOKEEPER_CONNECT"); {
		case s.get("PROCESS_ROLES") != "":
		case hidden:
			return nil, fmt.Errorf("the service %q takes variables from another file or the shell: %s", s.name, flatten)
		case connect != "":
			hosts, chroot, _ := strings.Cut(connect, "/")
			servers := strings.Split(strings.NewReplacer(":2181", "", " ", "").Replace(hosts), ",")
			// Brokers may list different servers of one ensemble.
			i := slices.IndexFunc(order, func(other string) bool {
				known, otherRoot, _ := strings.Cut(other, "/")
				return otherRoot == chroot && slices.ContainsFunc(strings.Split(known, ","), func(h string) bool { return slices.Contains(servers, h) })
			})
			if i < 0 {
				i, order = len(order), append(order, strings.Join(servers, ",")+"/"+chroot)
			}
			clusters[order[i]] = append(clusters[order[i]], s)
			s.leaveZooKeeper()
		}
	}
	for _, zooKeeper := range order {
		cluster := clusters[zooKeeper]
		if err := planCluster(cluster, zooKeeper); err != nil {
			return nil, err
		}
		var names []string
		for _, s := range cluster {
			names = append(names, strconv.Quote(s.name))
		}
		notes = append(notes, fmt.Sprintf("The cluster of %s starts empty, and refuses volumes that were written with ZooKeeper.", strings.Join(names, ", ")))
		if slices.ContainsFunc(cluster, func(s *service) bool {
			return strings.HasSuffix(s.set[s.variable("SUPER_USERS")], "User:"+controllerUser)
		}) {
			notes = append(notes, fmt.Sprintf("Its controllers log in as the new super user %s. The converted file has its random password, so keep the file private.", controllerUser))
		}
	}
	return notes, nil
}

func (s *service) leaveZooKeeper() {
	for _, e := range s.env {
		if strings.HasPrefix(e.name, "KAFKA_ZOOKEEPER_") || strings.HasPrefix(e.name, "KAFKA_CFG_ZOOKEEPER_") {
			s.set[e.name] = ""
		}
	}
	if container.IsZooKeeperAuthorizer(s.get("AUTHORIZER_CLASS_NAME")) {
		s.put("AUTHORIZER_CLASS_NAME", config.StandardAuthorizer)
	}
}

// planCluster makes the first brokers controllers too: three, or one if there are fewer.
func planCluster(cluster []*service, zooKeeper string) error {
	voters := cluster[:1]
	if len(cluster) >= votersMax {
		voters = cluster[:votersMax]
	}
	ids, err := nodeIDs(cluster)
	if err != nil {
		return err
	}
	var taken string
	for _, s := range cluster {
		taken += s.get("LISTENERS") + "," + s.get("ADVERTISED_LISTENERS") + "," + oneLine(cmp.Or(find(s.fields, "ports").value, s.key))
	}
	var quorum, ports []string
	port := controllerPort
	for i, s := range voters {
		for strings.Contains(taken, strconv.Itoa(port)) { // it must be neither in use nor published
			port++
		}
		host := s.name
		if mode := s.field("network_mode"); mode == "host" {
			host, taken = "localhost", taken+","+strconv.Itoa(port)
		} else if len(cluster) == 1 {
			host = "localhost"
		} else if mode != "" {
			return fmt.Errorf("the service %q has a network_mode in which the other brokers cannot find it by name: remove it", s.name)
		}
		address := ":" + strconv.Itoa(port)
		quorum = append(quorum, ids[i]+"@"+host+address)
		if host == "localhost" {
			address = host + address
		}
		ports = append(ports, address)
	}
	var password string
	if len(cluster) > 1 && slices.ContainsFunc(cluster, func(s *service) bool { return s.get("AUTHORIZER_CLASS_NAME") != "" }) {
		password = rand.Text()
	}
	sum := sha256.Sum256([]byte(zooKeeper + quorum[0]))
	sum[0] &= 0x7f // an id must not begin with a hyphen
	for i, s := range cluster {
		listeners := s.get("LISTENERS")
		if listeners == "" && !s.isBitnami() {
			listeners = listenerHost().ReplaceAllString(s.get("ADVERTISED_LISTENERS"), "://0.0.0.0:")
		}
		listeners = cmp.Or(listeners, "PLAINTEXT://:9092")
		if strings.Contains(listeners, controllerListener+"://") {
			return fmt.Errorf("the service %q already has a listener named %s: rename it", s.name, controllerListener)
		}
		s.put("PROCESS_ROLES", "broker")
		if i < len(voters) {
			s.put("PROCESS_ROLES", "broker,controller")
			listeners += "," + controllerListener + "://" + ports[i]
		}
		s.put("LISTENERS", listeners)
		if s.get("BROKER_ID") != "" {
			s.put("BROKER_ID", "")
		}
		s.put("NODE_ID", ids[i])
		s.put("CONTROLLER_LISTENER_NAMES", controllerListener)
		s.put("CONTROLLER_QUORUM_VOTERS", strings.Join(quorum, ","))
		if len(cluster) > 1 { // a single broker may already have run with the default id
			s.set["CLUSTER_ID"] = base64.RawURLEncoding.EncodeToString(sum[:16])
		}
		if err := s.protectController(password); err != nil {
			return err
		}
		for _, other := range cluster { // none is healthy until a majority runs
			s.drop = append(s.drop, other.name)
		}
	}
	return nil
}

// nodeIDs keeps each broker's id, and gives a free one to those that got theirs from ZooKeeper.
func nodeIDs(cluster []*service) ([]string, error) {
	ids := make([]string, len(cluster))
	for i, s := range cluster {
		if id := s.get("BROKER_ID"); id != "" && slices.Contains(ids, id) {
			return nil, fmt.Errorf("the services %q and %q have the same broker id", cluster[slices.Index(ids, id)].name, s.name)
		} else if id != "-1" {
			ids[i] = id
		}
	}
	for i := range ids {
		for free := 1; ids[i] == ""; free++ {
			if !slices.Contains(ids, strconv.Itoa(free)) {
				ids[i] = strconv.Itoa(free)
			}
		}
	}
	return ids, nil
}

// protectController gives the controller listener the protocol and the logins of the listener between brokers. keeps I3
//
// With ACLs, controllers must be super users. If that listener has no logins they get one with password, because a super user
// ANONYMOUS would exempt every client.
func (s *service) protectController(password string) error {
	protocols := cmp.Or(s.get("LISTENER_SECURITY_PROTOCOL_MAP"), defaultProtocols)
	listener := cmp.Or(s.get("INTER_BROKER_LISTENER_NAME"), s.get("SECURITY_INTER_BROKER_PROTOCOL"), "PLAINTEXT")
	var protocol string
	for pair := range strings.SplitSeq(protocols, ",") {
		if name, value, _ := strings.Cut(pair, ":"); strings.EqualFold(strings.TrimSpace(name), listener) {
			protocol = strings.TrimSpace(value)
		}
	}
	mechanism := cmp.Or(s.get("SASL_MECHANISM_INTER_BROKER_PROTOCOL"), "GSSAPI")
	if password != "" && (protocol == "PLAINTEXT" || protocol == "SSL") {
		protocol, mechanism = "SASL_"+protocol, "PLAIN"
		s.put("SUPER_USERS", strings.TrimPrefix(s.get("SUPER_USERS")+";User:"+controllerUser, ";"))
		s.put("LISTENER_NAME_CONTROLLER_PLAIN_SASL_JAAS_CONFIG", fmt.Sprintf(
			"org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q user_%[1]s=%[2]q;", controllerUser, password))
	}
	switch sasl := strings.HasPrefix(protocol, "SASL_"); {
	case protocol == "" || strings.Contains(protocol, "$"):
		return fmt.Errorf("%s of %q does not say which protocol the brokers use between them, on the listener %q", s.variable("LISTENER_SECURITY_PROTOCOL_MAP"), s.name, listener)
	case sasl && mechanism != "PLAIN":
		return fmt.Errorf("the service %q logs in to other brokers with %q, which a new quorum cannot check: use PLAIN between the brokers, or set up the controller listener yourself", s.name, mechanism)
	case sasl:
		s.put("SASL_MECHANISM_CONTROLLER_PROTOCOL", mechanism)
		s.put("LISTENER_NAME_CONTROLLER_SASL_ENABLED_MECHANISMS", mechanism)
	}
	s.put("LISTENER_SECURITY_PROTOCOL_MAP", protocols+","+controllerListener+":"+protocol)
	if protocol == "PLAINTEXT" {
		return nil
	}
	listener = strings.ToUpper(listener)
	rename := strings.NewReplacer("LISTENER_NAME_"+listener+"_", "LISTENER_NAME_CONTROLLER_", "LISTENER_NAME_"+strings.ReplaceAll(listener, "_", "__")+"_", "LISTENER_NAME_CONTROLLER_",
		"KAFKA_TLS_"+listener+"_", "KAFKA_TLS_CONTROLLER_", "KAFKA_INTER_BROKER_USER", "KAFKA_CONTROLLER_USER", "KAFKA_INTER_BROKER_PASSWORD", "KAFKA_CONTROLLER_PASSWORD")
	for _, e := range s.env {
		if name := rename.Replace(e.name); name != e.name && s.set[name] == "" {
			value, known := e.text()
			if !known {
				value = "${" + e.name + "}"
			}
			s.set[name] = value
		}
	}
	return nil
}
