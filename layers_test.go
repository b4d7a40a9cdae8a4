package quire_test

import (
	"os/exec"
	"strings"
	"testing"
)

// layers lists the packages from the lowest layer up, one a line. A blank line starts the next layer.
// A package imports only from lower layers. "dir/*" covers each package under dir that has no line of its own.
const layers = `
internal/invariants
internal/textfile

internal/auth
internal/auth/namerules
internal/certgen
internal/config
internal/golden
internal/keystore
internal/kmeta
internal/kmeta/gen
internal/memnet
internal/ratelimit
internal/record
internal/tlsio
internal/vfs
internal/watch

internal/container
internal/objectstore
internal/segments
internal/storage/logfile
internal/tlsconfig

internal/auth/kerberos
internal/auth/oauth
internal/storage/checkpoint
internal/storage/index

internal/auth/saslclient
internal/storage/producer

internal/classic
internal/metadata
internal/storage

internal/acl
internal/quota

internal/audit
internal/wire

internal/storage/cleaner
internal/storage/storagetest

internal/storage/logdir

internal/history
internal/logmove
internal/metalog
internal/peer

internal/coordinator/streams
internal/findings
internal/liveness
internal/quorum

internal/controller
internal/lifecycle
internal/coordinator/*
internal/replica

internal/coordinator
internal/scrub
internal/tiered
internal/sharepartition

internal/sharefetch

internal/admin
internal/api

internal/webconsole/*

internal/webconsole

internal/demo
internal/node

.
internal/localcluster
internal/simulation

quiretest

internal/cli/command
internal/cli/javacompat

internal/cli/javacompat/*

internal/cli/client
internal/cli/clitest
internal/cli/logfile
internal/cli/release
internal/cli/serverconfig

internal/cli/*

internal/cli

cmd/quire

bench
bench/*
clients
clients/*
`

func TestLayers(t *testing.T) {
	const module = "github.com/quire-log/quire"
	rules := map[string]int{}
	for n, layer := range strings.Split(layers, "\n\n") {
		for _, rule := range strings.Fields(layer) {
			rules[strings.TrimSuffix(module+"/"+rule, "/.")] = n
		}
	}
	layerOf := func(pkg string) (int, bool) {
		n, ok := rules[pkg]
		for !ok && strings.Contains(pkg, "/") {
			pkg = pkg[:strings.LastIndex(pkg, "/")]
			n, ok = rules[pkg+"/*"]
		}
		return n, ok
	}
	out, err := exec.Command("go", "list", "-f", `{{.ImportPath}} {{join .Imports " "}}`, "./...").Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		fields := strings.Fields(line)
		own, ok := layerOf(fields[0])
		if !ok {
			t.Errorf("%s is in no layer: add it to layers", fields[0])
			continue
		}
		for _, imported := range fields[1:] {
			if n, ours := layerOf(imported); ours && n >= own {
				t.Errorf("%s (layer %d) imports %s (layer %d)", fields[0], own, imported, n)
			}
		}
	}
}
