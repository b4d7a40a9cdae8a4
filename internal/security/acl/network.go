package acl

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
)

// IsNetwork reports whether the host of an ACL is meant as a network, in CIDR notation.
func IsNetwork(host string) bool { return strings.Contains(host, "/") }

// HostProblem returns Kafka's message for a host that no ACL can have, or "". A name is accepted, although it matches nobody.
func HostProblem(host string) string {
	_, problem := addresses(host)
	return problem
}

// addresses returns the clients that the host of an ACL matches. The prefix is invalid for the wildcard and for a name.
func addresses(host string) (_ netip.Prefix, problem string) {
	if host == "" {
		return netip.Prefix{}, "Host pattern cannot be null or empty"
	}
	if !IsNetwork(host) {
		if network, problem := parseNetwork4(host + "/32"); problem == "" { // it may have leading zeros
			return network, ""
		}
		addr, _ := netip.ParseAddr(host)
		return netip.PrefixFrom(addr.Unmap(), addr.Unmap().BitLen()), ""
	}
	parse := parseNetwork4
	if strings.Contains(host, ":") {
		parse = parseNetwork6
	}
	network, problem := parse(host)
	if problem != "" {
		return netip.Prefix{}, "Invalid CIDR notation '" + host + "': " + problem
	}
	return network, ""
}

// Kafka accepts more than netip.ParsePrefix, such as leading zeros. A DENY that it has stored must apply here too.
var (
	network4     = lazy.Regexp(`^(\d{1,3})\.(\d{1,3})\.(\d{1,3})\.(\d{1,3})/(\d{1,2})$`)
	leadingZeros = lazy.Regexp(`\b0+([[:xdigit:]])`)
)

func parseNetwork4(text string) (_ netip.Prefix, problem string) {
	match := network4().FindStringSubmatch(text)
	if match == nil {
		return netip.Prefix{}, "Could not parse [" + text + "]"
	}
	var numbers [5]byte
	for i, limit := range [...]int{255, 255, 255, 255, 32} {
		n, _ := strconv.Atoi(match[i+1]) // at most three digits
		if n > limit {
			return netip.Prefix{}, fmt.Sprintf("Value [%d] not in range [0,%d]", n, limit)
		}
		numbers[i] = byte(n)
	}
	return netip.PrefixFrom(netip.AddrFrom4([4]byte(numbers[:])), int(numbers[4])), ""
}

func parseNetwork6(text string) (_ netip.Prefix, problem string) {
	address, length, _ := strings.Cut(text, "/")
	bits, err := strconv.ParseInt(length, 10, 32)
	if err != nil {
		return netip.Prefix{}, "Could not parse [" + text + "] - invalid prefix length"
	} else if bits < 0 || bits > 128 {
		return netip.Prefix{}, "Could not parse [" + text + "] - prefix length must be between 0 and 128"
	}
	bare := address
	if strings.HasPrefix(bare, "[") && strings.HasSuffix(bare, "]") {
		bare = bare[1 : len(bare)-1]
	}
	addr, err := netip.ParseAddr(leadingZeros().ReplaceAllString(bare, "$1"))
	if err != nil {
		return netip.Prefix{}, "Could not parse [" + address + "]"
	} else if addr.Is4In6() {
		return netip.Prefix{}, "Could not parse [" + address + "] - not an IPv6 address"
	}
	return netip.PrefixFrom(addr, int(bits)), ""
}
