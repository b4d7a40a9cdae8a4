package dev

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/node/localcluster"
)

// accessFlags are the flags that say how clients reach the nodes.
type accessFlags struct {
	users, acls   []string
	tls           bool
	containerHost string
}

func (f *accessFlags) define(flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.users, "user", nil, "make clients log in, and add a user as `NAME=PASSWORD`; may be repeated")
	flags.BoolVar(&f.tls, "tls", false, "make clients use TLS, with a certificate authority of this run")
	flags.StringArrayVar(&f.acls, "acls", nil,
		"allow only what this `JSON` list does, such as "+aclsExample+"; may be repeated")
	flags.StringVar(&f.containerHost, "container-host", "",
		"also serve containers, which reach this machine as `HOST`; unless that is an address of this machine, on all addresses")
}

const aclsExample = `[{"user":"app","operations":["read"],"topic":"orders"}]`

// parse keeps I4.
func (f *accessFlags) parse() (a localcluster.Access, _ error) {
	a.TLS, a.ContainerHost = f.tls, f.containerHost
	for _, pair := range f.users {
		name, password, _ := strings.Cut(pair, "=")
		a.Users = append(a.Users, localcluster.User{Name: name, Password: password})
	}
	if len(f.acls) > 0 {
		a.ACLs = []localcluster.ACL{} // an empty list allows nothing
	}
	for _, text := range f.acls {
		var list []json.RawMessage
		if json.Unmarshal([]byte(text), &list) != nil {
			return a, errors.New("the ACLs must be a list, such as " + aclsExample)
		}
		for _, entry := range list {
			var acl localcluster.ACL
			if err := decodeObject(entry, &acl); err != nil {
				return a, fmt.Errorf("an ACL: %w", err)
			}
			a.ACLs = append(a.ACLs, acl)
		}
	}
	return a, nil
}

var propertyEscapes = strings.NewReplacer(`\`, `\\`, "\n", `\n`)

// clientProperties writes a client's settings as a properties file, for a person to copy.
func clientProperties(c localcluster.Client) string {
	var text strings.Builder
	settings := maps.Clone(c.Java)
	if c.SchemaRegistry != nil {
		maps.Copy(settings, c.SchemaRegistry.Java)
	}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&text, "  %s=%s\n", key, propertyEscapes.Replace(settings[key]))
	}
	return text.String()
}
