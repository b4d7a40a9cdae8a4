package rig

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const cgroupRoot = "/sys/fs/cgroup"

// A Cgroup limits the memory or the CPU time of its processes. They must end before the test's cleanup removes it.
type Cgroup struct {
	rig *Rig
	// dirs has the directory of each controller. In version 2 of cgroups, they are the same.
	dirs    map[string]string
	unified bool
}

// NewCgroup returns a cgroup with these limits, of which 0 is none. A millicore is a thousandth of one CPU.
func (r *Rig) NewCgroup(memoryBytes int64, millicores int) *Cgroup {
	g := &Cgroup{rig: r, dirs: map[string]string{}, unified: strings.HasPrefix(r.ReadFile("/proc/self/cgroup"), "0::")}
	limits := []struct {
		controller, file, unifiedFile string
		value                         int64
	}{
		{"memory", "memory.limit_in_bytes", "memory.max", memoryBytes},
		{"cpu", "cpu.cfs_quota_us", "cpu.max", int64(millicores) * 100}, // of a period of 100 ms
	}
	var shared string
	for _, limit := range limits {
		switch {
		case limit.value == 0:
		case g.unified:
			// A cgroup with processes gives no controllers to its children, so this one lies below the root. The level between
			// leaves out the io controller, through which a disk's image would count as the process's memory.
			if shared == "" {
				shared = g.create(g.create(cgroupRoot))
			}
			g.write(cgroupRoot, "cgroup.subtree_control", "+"+limit.controller)
			g.write(filepath.Dir(shared), "cgroup.subtree_control", "+"+limit.controller)
			g.dirs[limit.controller] = shared
			g.write(shared, limit.unifiedFile, limit.value)
		default:
			g.dirs[limit.controller] = g.create(g.own(limit.controller))
			g.write(g.dirs[limit.controller], limit.file, limit.value)
		}
	}
	return g
}

// own returns the directory of this process in a hierarchy of version 1.
func (g *Cgroup) own(controller string) string {
	for line := range strings.Lines(g.rig.ReadFile("/proc/self/cgroup")) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if slices.Contains(strings.Split(fields[1], ","), controller) {
			return filepath.Join(cgroupRoot, controller, fields[2])
		}
	}
	g.rig.tb.Fatalf("this host has no cgroup controller %q", controller)
	return ""
}

func (g *Cgroup) create(parent string) string {
	dir, err := os.MkdirTemp(parent, "quire-rig-")
	g.rig.Must(err)
	g.rig.tb.Cleanup(func() { g.rig.Must(os.Remove(dir)) })
	return dir
}

func (g *Cgroup) write(dir, file string, value any) {
	g.rig.Must(os.WriteFile(filepath.Join(dir, file), fmt.Append(nil, value), 0))
}

// Wrap returns a command line that runs the given one in the cgroup, under the same process id.
func (g *Cgroup) Wrap(command ...string) []string {
	for _, dir := range g.dirs {
		command = append([]string{"sh", "-ec", `echo $$ >"$0/cgroup.procs"; exec "$@"`, dir}, command...)
	}
	return command
}

// LimitCPU changes the CPU limit of a cgroup that has one. Below 10 millicores it lengthens the period, because a quota has at least 1 ms.
func (g *Cgroup) LimitCPU(millicores int) {
	period := max(100_000, 1_000_000/millicores)
	quota := max(1000, period*millicores/1000)
	if g.unified {
		g.write(g.dirs["cpu"], "cpu.max", fmt.Sprint(quota, period))
		return
	}
	g.write(g.dirs["cpu"], "cpu.cfs_period_us", period)
	g.write(g.dirs["cpu"], "cpu.cfs_quota_us", quota)
}

// UsedBytes returns the memory that counts towards the limit.
func (g *Cgroup) UsedBytes() int64 {
	file := "memory.usage_in_bytes"
	if g.unified {
		file = "memory.current"
	}
	used, err := strconv.ParseInt(strings.TrimSpace(g.rig.ReadFile(filepath.Join(g.dirs["memory"], file))), 10, 64)
	g.rig.Must(err)
	return used
}

// Throttled reports whether the CPU limit has delayed a process.
func (g *Cgroup) Throttled() bool {
	return regexp.MustCompile(`nr_throttled [1-9]`).MatchString(g.rig.ReadFile(filepath.Join(g.dirs["cpu"], "cpu.stat")))
}
