package rig

import (
	"fmt"
	"strings"
)

// LosePackets drops a share of the packets between the host and its peers, in both directions. end returns whether any was dropped.
func (h *Host) LosePackets(percent int, peers ...*Host) (end func() bool) {
	senders := map[*Host][]string{}
	for _, peer := range peers {
		senders[h], senders[peer] = append(senders[h], peer.IP), []string{h.IP}
	}
	nft := func(on *Host, command string) string {
		return h.rig.Run("nsenter", "--net=/run/netns/"+on.name, "nft", command)
	}
	for receiver, addresses := range senders {
		h.rig.Run("ip", "-n", receiver.name, "link", "set", "eth0", "gso_max_segs", "1") // single packets are lost, as on a wire
		rule := fmt.Sprintf("ip saddr { %s } numgen random mod 100 <= %d counter drop", strings.Join(addresses, ", "), percent-1)
		nft(receiver, "table ip loss { chain in { type filter hook input priority 0; "+rule+"; }; }")
	}
	return func() (dropped bool) {
		for receiver := range senders {
			dropped = dropped || !strings.Contains(nft(receiver, "list table ip loss"), "packets 0 ")
			nft(receiver, "delete table ip loss")
		}
		return dropped
	}
}
