package doctor

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/config"
)

// ports looks whether a node's ports are free, or its own if it runs, and whether the addresses that clients are told lead to it.
func (d *doctor) ports(ctx context.Context, static map[string]string, running bool) {
	listeners, err := config.Listeners(static, "listeners")
	if err != nil {
		d.problem("port", "", "%v", err)
		return
	}
	advertised, err := config.Listeners(static, "advertised.listeners")
	if err != nil {
		d.problem("address", "", "%v", err)
		return
	}
	controllers := strings.Split(static["controller.listener.names"], ",")
	for _, a := range listeners {
		address := net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port)))
		isController := slices.ContainsFunc(controllers, func(name string) bool { return strings.EqualFold(strings.TrimSpace(name), a.Name) })
		l, err := net.Listen("tcp", address)
		switch {
		case err == nil:
			d.ok("port", "%s is free for listener %s", address, a.Name)
			if running && !isController {
				d.warn("port", "was it started with another file?", "a node uses the directory, but does not listen at %s", address)
			}
		case oserror.AddressInUse(err) && running:
			d.ok("port", "%s is in use, probably by the running node", address)
		case oserror.AddressInUse(err):
			d.problem("port", "stop the process that listens there (ss -ltnp shows it), or change listeners", "%s of listener %s is in use", address, a.Name)
		default:
			d.problem("port", "a listener's host must be a local address, and ports below 1024 need privileges", "%s of listener %s: %v", address, a.Name, err)
		}
		if !isController {
			d.advertised(ctx, a, advertised, l)
		}
		if l != nil {
			l.Close()
		}
	}
}

// httpPort checks an HTTP listener that the file sets. A node starts without the default one if that is taken.
func (d *doctor) httpPort(key, address string, running bool) {
	if address = strings.TrimSpace(address); address == "" {
		return
	}
	switch l, err := net.Listen("tcp", address); {
	case err == nil:
		l.Close()
		d.ok("port", "%s is free for %s", address, key)
	case !oserror.AddressInUse(err):
		d.problem("port", "change "+key, "%s of %s: %v", address, key, err)
	case running:
		d.ok("port", "%s is in use, probably by the running node", address)
	default:
		d.problem("port", "stop the process that listens there (ss -ltnp shows it), or change "+key, "%s of %s is in use", address, key)
	}
}

// advertised dials the address that clients of a listener are told. If nobody listens yet, l is our own socket in the node's place, and
// what is dialled has to come out there.
func (d *doctor) advertised(ctx context.Context, a config.ListenerAddress, advertised []config.ListenerAddress, l net.Listener) {
	told := a
	for _, b := range advertised {
		if b.Name == a.Name {
			told = b
		}
	}
	if told.Host == "" {
		name, err := hostName(ctx)
		if err != nil {
			d.problem("address", "set advertised.listeners", "listener %s advertises the host name, which does not resolve: %v", a.Name, err)
			return
		}
		told.Host = name
	}
	if told.Port == 0 {
		return // known once it runs
	}
	address := net.JoinHostPort(told.Host, strconv.Itoa(int(told.Port)))
	if err := d.leadsBack(ctx, address, l); err != nil && !(err == errUsesTLS && strings.HasSuffix(a.Protocol, "SSL")) {
		if d.inContainer && (told.Port != a.Port || config.IsLoopback(told.Host) || net.ParseIP(told.Host) != nil || told.Host == "host.docker.internal") {
			d.note("address", "%s of listener %s may be a published port, which cannot be checked from inside the container", address, a.Name)
			return
		}
		d.problem("address", "set advertised.listeners to an address that clients can reach", "%s of listener %s: %v", address, a.Name, err)
		return
	}
	if l != nil {
		d.ok("address", "%s, advertised by listener %s, leads to this machine; no node listens there now", address, a.Name)
	} else {
		d.ok("address", "%s, advertised by listener %s, is reachable from here", address, a.Name)
	}
	if ip := net.ParseIP(told.Host); told.Host == "localhost" || ip != nil && ip.IsLoopback() {
		d.note("address", "%s is a loopback address: only local clients can connect", address)
	}
}

// leadsBack dials an address: what answers has to be l, or a broker if l is nil.
func (d *doctor) leadsBack(ctx context.Context, address string, l net.Listener) error {
	if l == nil {
		_, err := d.probe(ctx, address)
		return err
	}
	conn, err := net.DialTimeout("tcp", address, d.timeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	token := make([]byte, 16)
	_, _ = rand.Read(token)
	if _, err := conn.Write(token); err != nil {
		return err
	}
	deadline := time.Now().Add(d.timeout)
	for {
		if t, ok := l.(*net.TCPListener); ok {
			_ = t.SetDeadline(deadline)
		}
		in, err := l.Accept()
		if err != nil {
			return errors.New("another server responds at that address, not this machine's listener")
		}
		got := make([]byte, len(token))
		_ = in.SetDeadline(deadline)
		_, err = io.ReadFull(in, got)
		in.Close()
		if err == nil && string(got) == string(token) {
			return nil
		}
	}
}

var errUsesTLS = errors.New("the listener uses TLS")

// probeMax bounds the answer to a probe.
const probeMax = 1 << 20

// probe asks whoever listens at an address which requests it serves, and returns how long that took. It needs no login.
func (d *doctor) probe(ctx context.Context, address string) (time.Duration, error) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	conn, err := d.dial(ctx, "tcp", address)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(d.timeout))
	const correlation = 1
	req := kmsg.NewPtrApiVersionsRequest() // of version 0, which everybody serves
	if _, err := conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("quire-doctor")).AppendRequest(nil, req, correlation)); err != nil {
		return 0, err
	}
	var head [8]byte
	if _, err := io.ReadFull(conn, head[:]); string(head[:2]) == "\x15\x03" { // a TLS alert
		return 0, errUsesTLS
	} else if errors.Is(err, os.ErrDeadlineExceeded) {
		return 0, fmt.Errorf("connected, but got no response within %v", d.timeout)
	} else if err != nil {
		return 0, fmt.Errorf("%w: %w", errNoResponse, err)
	}
	size := binary.BigEndian.Uint32(head[:])
	if size < 4 || size > probeMax || binary.BigEndian.Uint32(head[4:]) != correlation {
		return 0, errNotBroker
	}
	return time.Since(began), nil
}

var (
	errNoResponse = errors.New("connected, but got no Kafka response (TLS?)")
	errNotBroker  = errors.New("the peer is not a broker, or requires TLS")
)

// mayNeedTLS reports whether a probe failed as it does when only one side uses TLS.
func mayNeedTLS(err error) bool {
	return errors.Is(err, errUsesTLS) || errors.Is(err, errNoResponse) || errors.Is(err, errNotBroker)
}

// hostName is the name that a node advertises when none is given.
func hostName(ctx context.Context) (string, error) {
	name, err := os.Hostname()
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if _, err := net.DefaultResolver.LookupHost(ctx, name); err != nil {
		return "", err
	}
	return name, nil
}
