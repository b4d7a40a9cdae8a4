package quota

import (
	"cmp"
	"net"
	"net/netip"

	"github.com/quire-log/quire/internal/metadata"
)

// Hosts returns the ip entities that are host names. Their quotas apply once SetHosts has given their addresses.
func Hosts(img *metadata.Image) (hosts []string) {
	for q := range img.Quotas() {
		for _, e := range q.Entity {
			if e.Type == "ip" && e.Name != nil && net.ParseIP(*e.Name) == nil {
				hosts = append(hosts, *e.Name)
			}
		}
	}
	return hosts
}

// SetHosts gives the addresses of the result of Hosts.
func (m *Manager) SetHosts(hosts []string, addresses map[string][]netip.Addr) {
	if m == nil {
		return
	}
	byAddress := map[string]string{}
	for _, host := range hosts {
		for _, a := range addresses[host] {
			byAddress[a.Unmap().String()] = host
		}
	}
	m.hosts.Store(&byAddress)
}

// hostOf returns the name under which an address has a quota, or else the address.
func (m *Manager) hostOf(ip string) string {
	if hosts := m.hosts.Load(); hosts != nil {
		return cmp.Or((*hosts)[ip], ip)
	}
	return ip
}
