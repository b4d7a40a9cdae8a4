package ordinary

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/rig"
)

// A feature is something that a host may lack.
type feature string

const (
	sandboxes     feature = "sandboxes" // each situation needs them
	rateLimits    feature = "tbf"
	delays        feature = "tun"
	fsyncDelays   feature = "strace"
	memoryCgroups feature = "memory-cgroups"
	cpuCgroups    feature = "cpu-cgroups"
	java          feature = "java"
	librdkafka    feature = "confluent-kafka"
	kcat          feature = "kcat"
)

// probes use each feature once, in a sandbox.
var probes = map[feature]func(*rig.Rig){
	sandboxes: func(r *rig.Rig) {
		r.MountDisk(must.Get(os.MkdirTemp("", "")), 64<<20)
		r.Must(finish(r.NewNetwork().AddHost().Command(r.Context(), "true")))
	},
	rateLimits:    func(r *rig.Rig) { r.NewNetwork().AddHost().LimitRate(1, time.Second) },
	delays:        func(r *rig.Rig) { r.NewNetwork().AddHost().Delay(time.Millisecond) },
	fsyncDelays:   func(r *rig.Rig) { r.Run("strace", "-e", "inject=fsync:delay_enter=1ms", "true") },
	memoryCgroups: func(r *rig.Rig) { r.Run("env", r.NewCgroup(1<<30, 0).Wrap("true")...) },
	cpuCgroups:    func(r *rig.Rig) { r.Run("env", r.NewCgroup(0, 250).Wrap("true")...) },
	java:          func(r *rig.Rig) { r.Run("java", "-version") },
	librdkafka:    func(r *rig.Rig) { r.Run("python3", "-c", "import confluent_kafka") },
	kcat:          func(r *rig.Rig) { r.Run("kcat", "-V") },
}

// probeVariable names the feature that a sandbox probes.
const probeVariable = "QUIRE_ORDINARY_PROBE"

// A host is what the suite knows about the machine.
type host struct {
	lacks map[feature]error
	env   []string // for each sandbox
}

func (s situation) needs() []feature {
	needs := []feature{sandboxes}
	for _, p := range s.parts() {
		needs = append(needs, p.needs...)
	}
	return needs
}

// testFraming matches what go test prints around the message of a failure.
var testFraming = regexp.MustCompile(`(?m)^(exit status|=== |--- |FAIL).*|\S+\.go:\d+: `)

// probeHost tries the features that the situations need.
func probeHost(t *testing.T, situations []situation) host {
	if err := finish(exec.Command("unshare", "--net", "--mount", "--pid", "--fork", "true")); err != nil {
		return host{lacks: map[feature]error{sandboxes: fmt.Errorf("they need root, with the right to create namespaces: %w", err)}}
	}
	cache := golden.Root(t, "clients", ".cache")
	h := host{lacks: map[feature]error{}, env: []string{"PATH=" + filepath.Join(cache, "venv", "bin") + ":" + os.Getenv("PATH")}}
	for _, f := range slices.Sorted(maps.Keys(probes)) {
		if !slices.ContainsFunc(situations, func(s situation) bool { return slices.Contains(s.needs(), f) }) {
			continue
		}
		if err := rig.StartSandbox(t, t.TempDir(), append(h.env, probeVariable+"="+string(f)), onlyTheSuite).Wait(); err != nil {
			h.lacks[f] = errors.New(strings.Join(strings.Fields(testFraming.ReplaceAllString(err.Error(), "")), " "))
		}
		if f == java && h.lacks[f] == nil {
			classPath, err := rig.CompileJava(t, filepath.Join(cache, "java", "libs", "*"))
			if h.lacks[f] = err; err == nil {
				h.env = append(h.env, classPath)
			}
		}
	}
	return h
}

// missing returns why the host cannot run a situation, and whether a list of features has all that it lacks for it.
func (h host) missing(s situation, list string) (listed bool, err error) {
	listed = true
	for _, f := range slices.Compact(slices.Sorted(slices.Values(s.needs()))) {
		if cause := h.lacks[f]; cause != nil {
			err = errors.Join(err, fmt.Errorf("this host lacks %s: %w", f, cause))
			listed = listed && slices.Contains(strings.Split(list, ","), string(f))
		}
	}
	return listed, err
}
