package dev

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/node/localcluster"
)

// addresses is the line that --json prints.
type addresses struct {
	BootstrapServers string   `json:"bootstrapServers"`
	Brokers          []broker `json:"brokers"`
	Console          string   `json:"console"`
	SchemaRegistry   string   `json:"schemaRegistry"` // the URLs of all nodes, joined by commas
	HTTP             string   `json:"http"`           // the same for http.listener
	Control          string   `json:"control"`
	Token            string   `json:"token"`
	PID              int      `json:"pid"`

	ContainerBootstrapServers string                `json:"containerBootstrapServers,omitempty"`
	CACertificate             string                `json:"caCertificate,omitempty"`
	Clients                   []localcluster.Client `json:"clients"`
}

type broker struct {
	ID      int    `json:"id"`
	Address string `json:"address"`
	Admin   string `json:"admin"`
}

func addressesOf(cluster *localcluster.Cluster, c *control) addresses {
	a := addresses{Console: cluster.Node(1).ConsoleURL(), Control: c.url, Token: c.token, PID: os.Getpid()}
	for _, id := range cluster.IDs() {
		a.Brokers = append(a.Brokers, broker{id, cluster.Addr(id), cluster.Node(id).AdminAddr()})
	}
	a.BootstrapServers = strings.Join(cluster.Addrs(), ",")
	a.ContainerBootstrapServers = strings.Join(cluster.ContainerAddrs(), ",")
	a.SchemaRegistry = strings.Join(cluster.SchemaRegistryURLs(), ",")
	a.HTTP = strings.Join(cluster.HTTPURLs(), ",")
	a.CACertificate, a.Clients = cluster.Authority(), cluster.Clients()
	return a
}

func (r *run) announce(a addresses) error {
	if r.forProgram {
		return json.NewEncoder(r.env.Stdout).Encode(a)
	}
	var text strings.Builder
	first, lastExample := a.Brokers[0], "quire cluster status"
	if len(a.Brokers) == 1 {
		fmt.Fprintf(&text, "A node serves Kafka clients at %s. Ctrl-C stops it and deletes its data.\n", first.Address)
		lastExample = "quire explain retention orders"
	} else {
		fmt.Fprintf(&text, "%d brokers serve Kafka clients. Ctrl-C stops them and deletes their data.\n\n", len(a.Brokers))
		for _, b := range a.Brokers {
			fmt.Fprintf(&text, "  broker %d: %s, metrics at http://%s/metrics\n", b.ID, b.Address, b.Admin)
		}
		text.WriteString("\n")
	}
	if a.ContainerBootstrapServers != "" {
		fmt.Fprintf(&text, "Containers reach it at %s.\n", a.ContainerBootstrapServers)
	}
	if users := r.hooks.Access.Users; len(r.hooks.Files) > 0 && len(users) > 0 {
		text.WriteString(describeLogins(users, a.Clients))
	} else if r.hooks.Access.TLS || len(users) > 0 {
		fmt.Fprintf(&text, "Save these settings in a file, for a client or for --command-config:\n\n%s\n", clientProperties(a.Clients[0]))
	} else {
		fmt.Fprintf(&text, `Try, in another terminal:

  export QUIRE_BOOTSTRAP_SERVER=%s
  quire topic create orders --partitions 3
  echo hello | quire produce orders
  quire consume orders
  %s

`, first.Address, lastExample)
	}
	fmt.Fprintf(&text, `To inject faults (see the help of dev fault), first:

  export %s=%s %s=%s

`, controlVariable, a.Control, tokenVariable, a.Token)
	if r.demo {
		text.WriteString("Sample producers and consumers are running. Some topics are misconfigured on purpose.\n")
	}
	if a.HTTP != "" {
		fmt.Fprintf(&text, "Records are written and read over HTTP at %s\n", a.HTTP)
	}
	if a.SchemaRegistry != "" {
		fmt.Fprintf(&text, "The schema registry is at %s\n", a.SchemaRegistry)
	}
	fmt.Fprintf(&text, "The web console is at %s\n", cmp.Or(a.Console, "no address: console.listener is empty"))
	_, err := fmt.Fprint(r.env.Stdout, text.String())
	return err
}

// describeLogins is for a cluster with files, whose users a person has not typed.
func describeLogins(users []localcluster.User, clients []localcluster.Client) string {
	var text strings.Builder
	text.WriteString("These users can log in:\n\n")
	for _, u := range users {
		password := u.Password
		if u.Source != "" {
			password = "in " + u.Source
		}
		fmt.Fprintf(&text, "  %s\n", command.Printable(u.Name+", with the password "+password))
	}
	admin := slices.IndexFunc(clients, func(c localcluster.Client) bool { return c.User == localcluster.AdminUser })
	fmt.Fprintf(&text, "\n%s may do everything. Save its settings in a file, for a client or for --command-config:\n\n%s\n",
		localcluster.AdminUser, clientProperties(clients[admin]))
	return text.String()
}
