package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/javacompat/argparse"
)

// tasks group Quire's own commands in the help. A command that none names is listed with the last.
var tasks = []struct{ title, commands string }{
	{"Run a node", "dev serve init container kubernetes"},
	{"Work with topics and records", "topic produce consume group"},
	{"Connect and control access", "profile user acl"},
	{"Operate and diagnose", "cluster backup doctor explain config verify migrate"},
	{"Other commands", "classic link completion version help"},
}

// help lists the commands; with a command's name it is that command's --help.
func help(env command.Env, args []string) int {
	if len(args) > 0 && args[0] != "help" {
		if c, ok := lookup(args[0]); ok {
			return c.run(env, append(slices.Clone(args[1:]), "--help"))
		}
	}
	fmt.Fprint(env.Stdout, "Quire is a Kafka broker and Kafka's command-line tools in one program.\n\n  quire COMMAND [ARGUMENT...]\n")
	rest := commands()
	section := func(title string, names []string) {
		var rows [][]string
		for _, name := range names {
			if i := slices.IndexFunc(rest, func(c entry) bool { return c.name == name }); i >= 0 {
				rows = append(rows, []string{"", fmt.Sprintf("%-10s", name), rest[i].summary})
				rest = slices.Delete(rest, i, i+1)
			}
		}
		fmt.Fprintf(env.Stdout, "\n%s:\n", title)
		command.WriteTable(env.Stdout, nil, rows)
	}
	tools := slices.DeleteFunc(commandNames(), func(name string) bool { return !strings.HasPrefix(name, toolPrefix) })
	own := slices.DeleteFunc(commandNames(), func(name string) bool { return strings.HasPrefix(name, toolPrefix) })
	for i, task := range tasks {
		if names := strings.Fields(task.commands); i < len(tasks)-1 {
			section(task.title, names)
		} else {
			section(task.title, append(names, own...))
		}
	}
	section("Kafka's tools, with the flags of its scripts", tools)
	fmt.Fprint(env.Stdout, "\nquire COMMAND --help shows examples and flags. Quire's own commands find the cluster by --bootstrap-server,\n"+
		"then QUIRE_BOOTSTRAP_SERVER, then the profile in use, and otherwise at localhost:9092.\n")
	return command.ExitOK
}

func commandNames() (names []string) {
	for _, c := range commands() {
		names = append(names, c.name)
	}
	return names
}

// elsewhere says where the work is done that people look for under another word.
var elsewhere = map[string]string{
	"status": "quire cluster status", "health": "quire cluster status", "rebalance": "quire cluster rebalance", "lag": "quire group lag",
	"topics": "quire topic or kafka-topics", "groups": "quire group or kafka-groups", "acls": "quire acl or kafka-acls",
	"start": "quire serve", "login": "quire profile save",
}

// nearest returns the command most like a name that is none.
func nearest(name string) string {
	if meant, ok := elsewhere[name]; ok {
		return meant
	}
	if c, ok := lookup(toolPrefix + name); ok {
		return c.name
	}
	if near := command.Nearest(commandNames(), name); near != "" {
		return near
	}
	if near := argparse.Similar(name, commandNames(), commandNames()); len(near) > 0 {
		return near[0]
	}
	return ""
}
