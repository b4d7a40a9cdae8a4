package config

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "regenerate docs/reference/configuration.md")

// The reference page is written from the tables, and this test holds them together.
func TestReferencePage(t *testing.T) {
	path := filepath.FromSlash("../../docs/reference/configuration.md")
	want := reference()
	if *update {
		if err := os.WriteFile(path, want, 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("%s is not what the tables say; run make docs", path)
	}
}

func reference() []byte {
	var b bytes.Buffer
	b.WriteString(`# Configuration

Generated from the tables in ` + "`internal/config`" + ` by ` + "`make docs`" + `; do not edit by hand.

A value comes from the first of these that has it: the topic (or group) itself, the broker's own dynamic value, the cluster's dynamic default,
` + "`server.properties`" + ` and ` + "`--override`" + `, the default. A dynamic change applies before it is acknowledged.
For file syntax, secrets and JAAS files, see [configuration files](../how-to/cluster.md#configuration-files).

Marks: **Q** Quire's own, unknown to Kafka ·
**i** internal to Kafka: accepted, but described only where it is set.
Each section ends with the keys that Quire accepts only for compatibility.
`)
	section := func(title, intro string, rows []Option, last string, cell func(*Option) string) {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n", title, intro)
		if slices.ContainsFunc(rows, func(o Option) bool { return !o.Inert() }) {
			fmt.Fprintf(&b, "\n| Key | Type | Default | %s | | What it does |\n|---|---|---|---|---|---|\n", last)
		}
		for i := range rows {
			o := &rows[i]
			if o.Inert() {
				continue
			}
			var marks []string
			for _, m := range []struct {
				set  bool
				mark string
			}{{o.Own, "Q"}, {o.Internal, "i"}} {
				if m.set {
					marks = append(marks, m.mark)
				}
			}
			value := "`" + o.Default + "`"
			switch {
			case o.NoDefault:
				value = "–"
			case o.Default == "":
				value = "empty"
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s | %s |\n", o.Key, strings.ToLower(o.Type.String()), value, cell(o), strings.Join(marks, " "), o.Documentation())
		}
		b.WriteString(inertTable(rows))
	}
	twins := func(o *Option) string {
		if len(o.Broker) == 0 {
			return "–"
		}
		return "`" + strings.Join(o.Broker, "`, `") + "`"
	}
	section("Topics", "Set with CreateTopics or a change of the topic's configs. Where a topic has no value of its own, the broker's keys named here supply it.", Topic(), "From the broker", twins)
	changes := func(o *Option) string {
		if slices.Contains(atStart, o.Key) {
			return "read-only"
		}
		return o.Mode.String()
	}
	section("Brokers", "The column Changes says how you change a key:\n\n"+
		"- `read-only`: edit `server.properties`, and restart the node.\n"+
		"- `per-broker`: also at run time, for one broker.\n"+
		"- `cluster-wide`: also at run time, for all brokers or for one.\n"+
		"- `per-listener`: also at run time, with the prefix `listener.name.NAME.`.\n\n"+
		"Kafka can change the following keys at run time, but Quire cannot: `"+strings.Join(atStart, "`, `")+"`.",
		Broker(), "Changes", changes)
	section("Groups", "Set on a group, of the consumer, share or streams protocol.", Group(), "From the broker", twins)
	section("Client metrics", "Set on a subscription.", ClientMetrics(), "From the broker", twins)
	return b.Bytes()
}

// inertTable lists the options that have no effect, in one row for each reason.
func inertTable(rows []Option) string {
	var reasons []string
	keys := map[string][]string{}
	for _, o := range rows {
		if !o.Inert() {
			continue
		}
		if keys[o.NoEffect] == nil {
			reasons = append(reasons, o.NoEffect)
		}
		keys[o.NoEffect] = append(keys[o.NoEffect], o.Key)
	}
	if len(reasons) == 0 {
		return ""
	}
	table := "\n| Keys without effect | Reason |\n|---|---|\n"
	for _, reason := range reasons {
		table += fmt.Sprintf("| `%s` | %s |\n", strings.Join(keys[reason], "`, `"), reason)
	}
	return table
}

func TestRowsAreSound(t *testing.T) {
	for name, rows := range map[string][]Option{"topic": Topic(), "broker": Broker(), "group": Group(), "client-metrics": ClientMetrics()} {
		for i := range rows {
			o := &rows[i]
			if i > 0 && rows[i-1].Key >= o.Key {
				t.Errorf("%s: %s after %s", name, o.Key, rows[i-1].Key)
			}
			if o.Doc == "" || !strings.HasSuffix(o.Doc, ".") {
				t.Errorf("%s %s: documentation %q", name, o.Key, o.Doc)
			}
			if !o.NoDefault && o.Key != "log.cleaner.threads" {
				if got, err := o.parse(o.Default); err != nil || got != o.Default {
					t.Errorf("%s %s: default %q comes out as %q: %v", name, o.Key, o.Default, got, err)
				}
			}
			if found, ok := Lookup(rows, o.Key); !ok || found != o {
				t.Errorf("%s %s: Lookup does not find it", name, o.Key)
			}
			if name != "topic" && name != "group" {
				continue
			}
			for _, key := range o.Broker {
				twin, ok := Lookup(Broker(), key)
				if !ok {
					t.Errorf("%s %s: no broker option %s", name, o.Key, key)
				} else if twin.Type != o.Type && !(o.Type == Long && twin.Type == Int) && o.Key != "streams.assignor.name" { // one of a list
					t.Errorf("%s %s is %s, %s is %s", name, o.Key, o.Type, key, twin.Type)
				}
			}
		}
	}
}
