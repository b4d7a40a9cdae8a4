package connect

import (
	"cmp"
	"maps"

	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/serde"
)

// RegistryPrefix begins the client properties of a schema registry, as in Confluent's clients.
const RegistryPrefix = "schema.registry."

// RegistryFlag defines --schema-registry.
func RegistryFlag(flags *pflag.FlagSet) *string {
	return flags.String("schema-registry", "", "the `URL` of a schema registry (default: schema.registry.url, the cluster's own)")
}

// OpenRegistry returns the registry that the flag or the properties name, or nil.
// The login in the properties is not sent to another registry than theirs.
func OpenRegistry(props client.Properties, url string) (*serde.Registry, error) {
	settings, err := props.Resolved()
	if err != nil {
		return nil, err
	}
	settings = maps.Clone(settings)
	for _, key := range []string{serde.UserInfoKey, serde.TokenKey} { // Confluent's clients have these without the prefix
		settings[RegistryPrefix+key] = cmp.Or(settings[RegistryPrefix+key], settings[key])
	}
	if own := settings[RegistryPrefix+serde.URLKey]; url != "" && own != "" && own != url {
		clear(settings)
	}
	settings[RegistryPrefix+serde.URLKey] = cmp.Or(url, settings[RegistryPrefix+serde.URLKey])
	return serde.NewRegistry(RegistryPrefix, settings)
}
