package api

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

var update = flag.Bool("update", false, "rewrite the table in docs/reference/authorization.md")

func TestEveryAPIDeclaresItsAccess(t *testing.T) {
	n := &Node{Image: metadata.Empty, Config: func(*metadata.Image) config.Layers { return config.Layers{} }}
	m := &Metadata{Node: n}
	broker := Broker{Data: &Data{Node: n}, Metadata: m, Groups: &Groups{}}
	for _, row := range slices.Concat(broker.Table(), (&Controller{Metadata: m}).Table()) {
		if accessByKey[kmsg.Key(row.Key)] == (access{}) {
			t.Errorf("access.go has no entry for %s (%d)", kmsg.NameForKey(row.Key), row.Key)
		}
	}
}

func TestReferencePage(t *testing.T) {
	const path, head = "../../docs/reference/authorization.md", "| Needs | APIs |\n|---|---|\n"
	operations := map[acl.Operation]string{
		acl.Alter: "Alter", acl.Describe: "Describe", acl.ClusterAction: "ClusterAction", acl.DescribeConfigs: "DescribeConfigs", acl.AlterConfigs: "AlterConfigs",
	}
	apis := map[string][]string{}
	for _, key := range slices.Sorted(maps.Keys(accessByKey)) {
		if a := accessByKey[key]; key.Request() != nil {
			needs := cmp.Or(a.resources, operations[a.cluster]+" on the cluster")
			apis[needs] = append(apis[needs], key.Name())
		}
	}
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	want, _, _ := strings.Cut(string(page), head)
	want += head
	for _, needs := range slices.Sorted(maps.Keys(apis)) {
		want += fmt.Sprintf("| %s | %s |\n", needs, strings.Join(apis[needs], ", "))
	}
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Error("docs/reference/authorization.md is out of date: run make docs")
	}
}
