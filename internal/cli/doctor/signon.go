package doctor

import (
	"context"
	"fmt"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/node"
)

// singleSignOn asks the identity provider of the web console, if the node has one.
func (d *doctor) singleSignOn(ctx context.Context, l config.Layers) {
	provider, err := node.OpenSingleSignOn(l.Static)
	if err == nil && provider == nil {
		return
	}
	if err == nil {
		ctx, cancel := context.WithTimeoutCause(ctx, d.timeout, fmt.Errorf("no answer within %v", d.timeout))
		defer cancel()
		err = provider.Check(ctx)
	}
	if err != nil {
		d.problem("sign-on", "correct console.oidc.* before you start the node, and run doctor on the node's machine", "%v", err)
		return
	}
	d.ok("sign-on", "the identity provider %s answers, and has not refused the client", l.Of("console.oidc.issuer.url").Text)
}
