package client

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
)

// loginFailure is what a broker said of a login that it refused, or why there was no handshake; nil if err is anything else.
func loginFailure(ctx context.Context, cl *kgo.Client, err error) error {
	if errors.Is(err, kerr.UnsupportedSaslMechanism) {
		if e := unsupportedMechanism(ctx, cl); e != nil {
			return e
		}
	}
	if IsHandshakeFailure(err) {
		return AsError(err)
	}
	for _, refusal := range []error{kerr.SaslAuthenticationFailed, kerr.UnsupportedSaslMechanism, kerr.IllegalSaslState} {
		if errors.Is(err, refusal) {
			return AsError(err)
		}
	}
	return nil
}

// unsupportedMechanism asks again for the broker's mechanisms, which franz-go leaves out of its error. It returns nil if that fails.
func unsupportedMechanism(ctx context.Context, cl *kgo.Client) error {
	mechanisms, _ := cl.OptValue(kgo.SASL).([]sasl.Mechanism)
	seeds, _ := cl.OptValue(kgo.SeedBrokers).([]string)
	dial, _ := cl.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
	anonymous, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.Dialer(dial), kgo.DisableClientMetrics())
	if err != nil {
		return nil
	}
	defer anonymous.Close()
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	for _, seed := range anonymous.SeedBrokers() {
		for _, m := range mechanisms {
			if resp, err := (&kmsg.SASLHandshakeRequest{Mechanism: m.Name()}).RequestWith(ctx, seed); err == nil && resp.ErrorCode == kerr.UnsupportedSaslMechanism.Code {
				return NewError(kerr.UnsupportedSaslMechanism,
					"Client SASL mechanism '%s' not enabled in the server, enabled mechanisms are [%s]",
					m.Name(), strings.Join(resp.SupportedMechanisms, ", "))
			}
		}
	}
	return nil
}

// CheckLogin is the failure of a client's login or handshake, nil if it succeeds, or if there is none, or nobody to log in at. franz-go's
// consumers log in for ever, without a word; Java's end with the first refusal.
func CheckLogin(ctx context.Context, cl *kgo.Client) error {
	mechanisms, _ := cl.OptValue(kgo.SASL).([]sasl.Mechanism)
	hooks, _ := cl.OptValue(kgo.WithHooks).([]kgo.Hook)
	encrypts := slices.ContainsFunc(hooks, func(h kgo.Hook) bool {
		watch, ok := h.(*dialWatch)
		return ok && watch.encrypts
	})
	timeout := dialTimeout
	if len(mechanisms) == 0 && !encrypts {
		timeout = time.Second // only to notice a TLS listener
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return loginFailure(ctx, cl, cl.Ping(ctx))
}
