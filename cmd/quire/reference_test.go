package main

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kafkatools"
)

var update = flag.Bool("update", false, "regenerate the reference pages")

const generated = "Generated from the code by `make docs`; do not edit.\n\n"

func TestReferencePages(t *testing.T) {
	pages := map[string]string{"commands.md": commandsPage(t), "monitoring.md": monitoringPage(t), "guards.md": guardsPage()}
	var schema strings.Builder
	if err := command.WriteJSON(&schema, declared.JSONSchema()); err != nil {
		t.Fatal(err)
	}
	pages["apply.schema.json"] = schema.String()
	for name, want := range pages {
		path := filepath.Join("../../docs/reference", name)
		if *update {
			if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		got, err := os.ReadFile(path)
		if diff := cmp.Diff(string(got), want); err != nil || diff != "" {
			t.Errorf("docs/reference/%s is out of date; run make docs (%v)\n%s", name, err, diff)
		}
	}
}

func guardsPage() string {
	page := "# Guards\n\n" + generated +
		"A guard is something that a node does by itself against a node, a replica or a client, or reports as a loss.\n" +
		"The node that acts counts it in `quire_guard_actions_total`, and logs a line with `guard=NAME` at the level INFO or above.\n" +
		"A guard that can fire for each request may be logged only once a minute.\n\n" +
		"| Guard | Trigger | Action |\n|---|---|---|\n"
	for _, d := range guard.List {
		page += fmt.Sprintf("| `%s` | %s | %s |\n", d.Guard, d.Trigger, d.Action)
	}
	return page
}

func commandsPage(t *testing.T) string {
	var table, sections strings.Builder
	var section func(c *cobra.Command)
	section = func(c *cobra.Command) {
		var help strings.Builder
		c.SetOut(&help)
		command.SetUsage(c)
		if err := c.Help(); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&sections, "\n## %s\n\n```\n%s\n```\n", c.CommandPath(), withoutSharedFlags(c, help.String()))
		for _, sub := range c.Commands() {
			if !sub.Hidden {
				section(sub)
			}
		}
	}
	for _, c := range cli.Root(command.Env{}).Commands() {
		fmt.Fprintf(&table, "| `%s` | %s |\n", c.Name(), c.Short)
		if !strings.HasPrefix(c.Name(), kafkatools.Prefix) {
			section(c)
		}
	}
	return "# Commands\n\n" + generated + "Run a command as `quire COMMAND`. After `quire link`, the `kafka-*` commands also run by their own names, with or without `.sh`.\n" +
		"They have the flags, output and exit codes of Kafka's scripts, and work against Quire and Kafka. `--help` lists their options.\n\n" +
		"| Command | Purpose |\n|---|---|\n" + table.String() +
		"\n## Connection flags\n\nA command that lists the connection flags takes these:\n\n" +
		"```\n" + strings.Join(connectionFlags, "\n") + "\n```\n" + sections.String()
}

// connectionFlags are lines of help that most commands have. The page prints them once.
var connectionFlags = []string{
	"--bootstrap-server HOST:PORT   HOST:PORT of any broker (default: $QUIRE_BOOTSTRAP_SERVER, the profile, localhost:9092)",
	"--command-config FILE          client properties FILE, for TLS and a login",
	"--profile PROFILE              use the saved connection PROFILE",
}

// withoutSharedFlags returns the help of c, with a reference in place of the flags that the page has elsewhere.
// It also drops cobra's closing advice to run --help.
func withoutSharedFlags(c *cobra.Command, help string) string {
	help, _, _ = strings.Cut(help, "\nUse \""+c.CommandPath()+" [command] --help\"")
	help, _, inherits := strings.Cut(help, "\nGlobal Flags:\n")
	lines := strings.Split(strings.TrimSpace(help), "\n")
	others := slices.DeleteFunc(slices.Clone(lines), isConnectionFlag)
	if len(lines)-len(others) == len(connectionFlags) {
		lines = append(others, "      and the connection flags")
	}
	if inherits {
		lines = append(lines, "", "It takes the flags of "+c.Parent().CommandPath()+".")
	}
	return strings.Join(lines, "\n")
}

func isConnectionFlag(line string) bool {
	return slices.ContainsFunc(connectionFlags, func(shared string) bool {
		return slices.Equal(strings.Fields(shared), strings.Fields(line))
	})
}

// routes holds the query parameters and the response of each HTTP route. It must match the routes in the code.
var routes = map[string][2]string{
	"GET /losses":             {"", "JSON: the stored losses of records, as `quire cluster losses --all --json` prints them."},
	"GET /livez":              {"", "`ok` while the process serves HTTP."},
	"GET /readyz":             {"", "`ok`, or 503 with the reason why the node cannot serve clients."},
	"GET /metrics":            {"", "The metrics below, in the Prometheus format."},
	"GET /events":             {"optional `topic`, `partition`, `kind`, `limit`", "JSON: recent storage events with their causes."},
	"GET /explain/retention":  {"`topic`, optional `partition`", "JSON: what retains each segment and when it expires; 404 for an unknown topic or partition."},
	"GET /explain/compaction": {"`topic`, optional `partition`", "JSON: dirty ratio, last cleaning and failures; 404 for an unknown topic or partition."},
	"GET /explain/acl": {"`principal`, `operation`, `resource`, `host`", "JSON: `allowed`, and the deciding rule in `reason`. " +
		"`onlyOutsideGroups` is true if the principal may read the topic, but no group."},
	"GET /explain/config": {"`topic`, `key`", "JSON: a topic config with its source; 404 for an unknown topic or key."},
	"GET /explain/leader": {"`topic`, optional `partition`", "JSON: the leader, each replica's state and progress, " +
		"recent changes with their causes, and the `openElection` if there is no leader; 404 for an unknown topic or partition."},
	"GET /controllers": {"", "JSON: each registered controller's `id` and `listeners`; " +
		"`outdated` if the node now runs as a broker only."},
	"GET /cluster": {
		"optional `status=true`, `rebalance=true`, `decommission`, `replication=TOPIC:FACTOR`, `maintenance`, `throttle`",
		"JSON: brokers, quorum and operations. `status=true` adds `health`, `findings`, `elections` and `powerCut`, " +
			"as in `quire cluster status --json`. With the others, `plan` and `stop` are as if those operations had been started.",
	},
	"GET /groups/unread": {"`at`, optional `about`, `of`",
		"JSON: the records, dead letters or readers after some offsets. Coordinators ask for it."},
	"GET /elections":         {"optional `topic`, `limit`", "JSON: the partitions without a leader, with each replica's log, the brokers that are `awaited`, the `best` live one, and what electing it `drops`."},
	"GET /cluster/load":      {"", "JSON: this broker's log directories, with their space and the size of each replica."},
	"GET /cluster/power-cut": {"", "JSON: what a power cut of all nodes `loses`: `nothing`, `records` or `unknown`. It is `powerCut` in `quire cluster status --json`."},
	"GET /cluster/flush":     {"optional metadata `offset` to wait for", "JSON: the topics whose records this broker acknowledges before an fsync."},
	"GET /health": {"", "JSON: the [findings](../how-to/monitor.md#findings), each with its cause and fix; " +
		"`[]` if there are none."},
	"GET /groups/events": {"optional `group`, `topic`, `kind`", "JSON: recent joins, leaves, rebalances and out-of-range fetches."},
	"GET /groups/lag":    {"optional `group`", "JSON: lag per partition, in records and seconds, and the `stuck` partitions."},

	"GET /debug/metrics":         {"optional `node`", "The metrics of any node."},
	"GET /debug/node":            {"optional `node`", "JSON: a node's version, limits and settings, without secrets."},
	"GET /debug/pprof/goroutine": {"optional `node`, `debug=1` for text", "Go's profile of the goroutines."},
	"GET /debug/pprof/heap":      {"optional `node`, `debug=1` for text, `gc=1` to collect first", "Go's profile of the heap."},
	"GET /debug/pprof/profile":   {"optional `node`, `seconds` up to 20", "Go's CPU profile of the next 10 seconds."},

	"GET /applications": {
		"optional `group`", "JSON: the `findings` about applications, and what was left `unchecked`. `/health` does not have them.",
	},
	"GET /clients": {
		"optional `topic`, `group`, `user`, `search`, `sort`, `reverse=true`, `offset`, `limit`, `brief=true`",
		"JSON: the clients of all brokers, as in `quire client list --json`. `missing` names the brokers that did not answer. " +
			"`brief=true` asks only the topic's in-sync replicas.",
	},
}

// monitoringPage reads the declarations in package admin. A scrape would miss the metrics that only appear after a failure.
func monitoringPage(t *testing.T) string {
	var served, metrics []string
	files, _ := filepath.Glob("../../internal/admin/*.go") // the pattern is valid
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		variables := map[string]ast.Expr{} // the latest definition of each name
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.AssignStmt:
				if name, ok := node.Lhs[0].(*ast.Ident); ok {
					variables[name.Name] = node.Rhs[0]
				}
			case *ast.KeyValueExpr: // the handlers of server.go, by path
				key := stringLiterals(node.Key)
				if filepath.Base(name) == "server.go" && len(key) == 1 && strings.HasPrefix(key[0], "/") {
					served = append(served, "GET "+key[0])
				}
			case *ast.CallExpr:
				if row := metricRow(node, variables); row != "" {
					metrics = append(metrics, row)
				}
			}
		}
		for _, text := range stringLiterals(file) {
			if method, _, ok := strings.Cut(text, " /"); ok && method == strings.ToUpper(method) {
				served = append(served, text)
			}
		}
	}
	slices.Sort(served)
	slices.Sort(metrics)
	if diff := cmp.Diff(served, slices.Sorted(maps.Keys(routes))); diff != "" {
		t.Errorf("routes (-served +described):\n%s", diff)
	}
	page := "# Metrics and HTTP routes\n\n" + generated +
		"A node serves these at `admin.listener`, by default `127.0.0.1:9644`. " +
		"The routes are read-only. On a secured node, all but the probes need [a login](../how-to/security.md#the-admin-listener). " +
		"The JSON routes cover the cluster; add local=true for one node.\n\n" +
		"## Routes\n\n| Route | Query parameters | Response |\n|---|---|---|\n"
	for _, route := range served {
		page += fmt.Sprintf("| `%s` | %s | %s |\n", route, routes[route][0], routes[route][1])
	}
	return page + "\n## Metrics\n\nThe standard `go_*` and `process_*` metrics are also served.\n" +
		"[Limits](limits.md) lists the bounds on the number of series.\n\n" +
		"| Metric | Labels | Meaning |\n|---|---|---|\n" + strings.Join(metrics, "")
}

// metricRow returns the table row of the metric that a call declares, or "". The call's strings are the name, the help and the labels.
// More labels can come from a local variable: a helper function that is called, or a slice that is passed.
func metricRow(call *ast.CallExpr, variables map[string]ast.Expr) string {
	if len(call.Args) == 0 {
		return ""
	}
	if _, nested := call.Args[0].(*ast.CallExpr); nested {
		return ""
	}
	if first := stringLiterals(call.Args[0]); len(first) == 0 || !strings.HasPrefix(first[0], "quire_") {
		return ""
	}
	texts := stringLiterals(call)
	var labels []string
	for _, source := range append([]ast.Expr{call.Fun}, call.Args[1:]...) {
		if name, ok := source.(*ast.Ident); ok && variables[name.Name] != nil {
			labels = append(labels, stringLiterals(variables[name.Name])...)
		}
	}
	labels = append(labels, texts[2:]...)
	for i, label := range labels {
		labels[i] = "`" + label + "`"
	}
	return fmt.Sprintf("| `%s` | %s | %s |\n", texts[0], strings.Join(labels, ", "), texts[1])
}

func stringLiterals(root ast.Node) (texts []string) {
	ast.Inspect(root, func(node ast.Node) bool {
		text, ok := constantText(node)
		if ok {
			texts = append(texts, text)
		}
		return !ok
	})
	return texts
}

// constantText returns the value of a string literal, or of a sum of them.
func constantText(node ast.Node) (text string, ok bool) {
	switch node := node.(type) {
	case *ast.BasicLit:
		text, err := strconv.Unquote(node.Value)
		return text, node.Kind == token.STRING && err == nil
	case *ast.BinaryExpr:
		left, leftOK := constantText(node.X)
		right, rightOK := constantText(node.Y)
		return left + right, node.Op == token.ADD && leftOK && rightOK
	}
	return "", false
}
