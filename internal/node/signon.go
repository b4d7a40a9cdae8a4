package node

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/security/auth/oauth"
	"github.com/quire-log/quire/internal/storage"
)

// OpenSingleSignOn checks a node's console.oidc.* settings without contacting the provider. It returns nil if they name none.
func OpenSingleSignOn(properties map[string]string) (*oauth.OpenID, error) {
	_, cfg := inspectOnly(Options{Properties: properties})
	return cfg.singleSignOn()
}

// singleSignOn returns nil unless the settings name a provider.
func (c *configuration) singleSignOn() (*oauth.OpenID, error) {
	console := c.Console
	if console.Issuer == "" && console.ClientID == "" {
		return nil, nil
	}
	return oauth.NewOpenID(oauth.OpenIDOptions{
		Issuer: console.Issuer, ClientID: console.ClientID, ClientSecret: strings.TrimSpace(console.ClientSecret),
		Scopes: console.Scopes, AddScopes: strings.TrimSpace(console.ConfiguredScopes) == "", Truststore: console.Truststore,
		UserClaim: console.UserClaim, UserPrefix: console.UserPrefix, AllowedGroups: console.AllowedGroups,
	}, c.saslSettings(config.ConsoleListener, oauth.Name))
}

// namesGroupsClaim reports whether the node has a claim for groups, for all its logins or for one listener.
func (c *configuration) namesGroupsClaim() bool {
	for key, value := range c.static {
		if base, _ := config.Base(key); base == oauth.GroupsClaimKey && strings.TrimSpace(value) != "" {
			return true
		}
	}
	return false
}

// checkTokens refuses a listener that leaves out a check of OAuth tokens, unless the node has run before. That one has a finding instead.
func (d *dataDirs) checkTokens(metadataDir string) error {
	unchecked := config.FindUncheckedTokens(d.options.Properties)
	if len(unchecked) == 0 {
		return nil
	}
	entries, err := d.fs.ReadDir(path.Join(metadataDir, storage.MetadataPartition.String()))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return path.Ext(e.Name()) == ".log" }) { // formatting writes no segment
		return nil
	}
	return unchecked[0].Refusal()
}
