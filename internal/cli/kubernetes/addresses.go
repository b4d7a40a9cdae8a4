package kubernetes

import (
	"context"
	"errors"
	"net"
	"os"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
)

// addressDir has the last address of each pod, in a file of its name. helm uninstall deletes the Service before the pods,
// so they have no names by the time they must find out that all are stopping.
const addressDir = runDir + "/node/addresses/"

// lookupEvery is the least time between two rounds of lookups. A larger cluster takes a second for each pod.
const lookupEvery = 10 * time.Second

// followAddresses keeps addressDir current. It has its own copy of the pod, because added brokers change the spec.
func followAddresses(ctx context.Context, p pod) {
	for more := true; more; {
		err := p.load()
		if err == nil {
			err = p.rememberAddresses(ctx, net.DefaultResolver.LookupHost)
		}
		p.logFailure("cannot note the addresses of the other pods", err)
		more = timing.Sleep(ctx, max(lookupEvery, time.Duration(len(p.members()))*time.Second))
	}
}

// rememberAddresses keeps the old address of a pod whose name does not resolve.
func (p *pod) rememberAddresses(ctx context.Context, lookup func(ctx context.Context, host string) ([]string, error)) error {
	for _, m := range p.members() {
		found, err := lookup(ctx, p.host(m))
		if err != nil || len(found) == 0 {
			continue
		}
		if last, err := p.lastAddress(m); err == nil && last == found[0] { // a file that cannot be read is written again
			continue
		}
		if err := p.write(addressDir+p.podName(m), []byte(found[0])); err != nil {
			return err
		}
	}
	return nil
}

// lastAddress returns os.ErrNotExist for a pod whose name has never resolved.
func (p *pod) lastAddress(m member) (string, error) {
	address, err := os.ReadFile(p.path(addressDir + p.podName(m)))
	if errors.Is(err, os.ErrNotExist) {
		return "", os.ErrNotExist
	}
	p.logFailure("cannot read the last address of "+p.podName(m), err)
	return string(address), err
}

// namedStopping is the probe /stopping under a path that only one pod answers, since its address may have passed to another.
func (s spec) namedStopping(m member) string { return "/stopping/" + s.host(m) }

// askByLastAddress asks a pod whether it is stopping, without DNS.
func (p *pod) askByLastAddress(ctx context.Context, m member, port string) (string, error) {
	address, err := p.lastAddress(m)
	if err != nil {
		return "", err
	}
	return get(ctx, net.JoinHostPort(address, port), p.namedStopping(m))
}
