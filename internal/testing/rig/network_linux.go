package rig

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

const (
	bridge = "switch"
	subnet = "192.0.2."
)

// A Network is a switch with hosts, and their names. The test itself is on the switch too, without any limit.
type Network struct {
	rig   *Rig
	hosts int
	names map[string]*Host
}

// A Host is a network namespace with one card.
type Host struct {
	IP   string
	rig  *Rig
	name string // of the namespace, and of its port on the switch
}

// NewNetwork creates the network of the sandbox.
func (r *Rig) NewNetwork() *Network {
	hosts := filepath.Join(r.tb.TempDir(), "hosts")
	r.Must(os.WriteFile(hosts, nil, 0o644), syscall.Mount(hosts, "/etc/hosts", "", syscall.MS_BIND, ""))
	r.Must(syscall.Mount("tmpfs", "/run", "tmpfs", 0, "")) // for the names of the namespaces
	// Without an address of its own, a bridge takes that of a port, and changes it when ports come and go.
	r.Run("ip", "link", "add", bridge, "up", "address", "02:00:00:00:00:01", "type", "bridge")
	r.Run("ip", "address", "add", subnet+"254/24", "dev", bridge)
	return &Network{rig: r, names: map[string]*Host{}}
}

// AddHost adds a host without a name.
func (n *Network) AddHost() *Host {
	n.hosts++
	r, h := n.rig, &Host{IP: fmt.Sprint(subnet, n.hosts), rig: n.rig, name: fmt.Sprint("host", n.hosts)}
	r.Run("ip", "netns", "add", h.name)
	r.Run("ip", "link", "add", h.name, "up", "master", bridge, "type", "veth", "peer", "name", "eth0", "netns", h.name)
	r.Run("ip", "-n", h.name, "address", "add", h.IP+"/24", "dev", "eth0")
	r.Run("ip", "-n", h.name, "link", "set", "eth0", "up")
	r.Run("ip", "-n", h.name, "link", "set", "lo", "up")
	return h
}

// Name makes a name resolve to a host, for all processes of the sandbox.
func (n *Network) Name(name string, host *Host) {
	n.names[name] = host
	own, err := os.Hostname()
	n.rig.Must(err)
	text := "127.0.0.1 localhost " + own + "\n"
	for name, host := range n.names {
		text += fmt.Sprintf("%-15s %s\n", host.IP, name)
	}
	// The text never gets shorter. After a truncation, a resolver could cache the empty file.
	file, err := os.OpenFile("/etc/hosts", os.O_WRONLY, 0)
	n.rig.Must(err)
	_, err = file.WriteString(text)
	n.rig.Must(err, file.Close())
}

// Command returns a process that runs on the host, and is killed when ctx ends.
func (h *Host) Command(ctx context.Context, command ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "nsenter", append([]string{"--net=/run/netns/" + h.name}, command...)...)
}

// UseLargeFrames follows [Host.Delay], whose relay would otherwise bound the rate. The network must have no other host.
func (h *Host) UseLargeFrames() {
	const mtu = "32000"
	for _, link := range []string{h.name, h.name + "-far", h.name + "-near", h.name + "-zone", bridge} {
		h.rig.Run("ip", "link", "set", link, "mtu", mtu)
	}
	h.rig.Run("ip", "-n", h.name, "link", "set", "eth0", "mtu", mtu)
}

// LimitRate limits the host's link in both directions. Each direction queues what it can send in the time queue, and drops the rest.
func (h *Host) LimitRate(megabits int, queue time.Duration) {
	bucket := []string{
		"root", "tbf", "rate", fmt.Sprint(megabits, "mbit"), "burst", "128kb", "latency", fmt.Sprint(queue.Milliseconds(), "ms"),
	}
	h.rig.Run("tc", append([]string{"-n", h.name, "qdisc", "add", "dev", "eth0"}, bucket...)...)
	h.rig.Run("tc", append([]string{"qdisc", "add", "dev", h.name}, bucket...)...)
}

// EndRateLimit ends the limit, and returns how often a packet of the host had to wait for it.
func (h *Host) EndRateLimit() (waits int) {
	var buckets []struct{ Overlimits int }
	h.rig.Must(json.Unmarshal([]byte(h.rig.Run("tc", "-n", h.name, "-json", "-stats", "qdisc", "show", "dev", "eth0")), &buckets))
	h.rig.Run("tc", "-n", h.name, "qdisc", "del", "dev", "eth0", "root")
	h.rig.Run("tc", "qdisc", "del", "dev", h.name, "root")
	return buckets[0].Overlimits
}
