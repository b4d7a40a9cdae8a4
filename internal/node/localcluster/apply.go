package localcluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/serde"
)

// AdminUser is the super user of a cluster with files.
const AdminUser = "quire-admin"

// machineSettings begin the cluster's settings that describe the machines and the network for which a file was written.
var machineSettings = []string{
	"console.schema.registry.", "cordoned.log.dirs", "listener.name.", "max.connection", "retention.disk.percent", "sasl.", "ssl.",
}

// ReadFiles reads Files, and adds their users to Access. Call it once, after all other options are set, and before Start.
func (h *Hooks) ReadFiles(stdin io.Reader) (err error) {
	if len(h.Files) == 0 {
		return nil
	}
	if h.declared, err = declared.Read(h.Files, stdin); err != nil {
		return err
	}
	for _, principal := range slices.Sorted(maps.Keys(h.declared.Users)) {
		u := h.declared.Users[principal]
		if len(u.ACLs) > 0 && h.Access.ACLs == nil {
			h.Access.ACLs = []ACL{}
		}
		name, isUser := strings.CutPrefix(principal, "User:")
		if !isUser || u.Absent || name == "*" || name == AdminUser || strings.Contains(name, ":") {
			continue
		}
		if err := h.Access.addUser(name, u.Password); err != nil {
			return h.declared.Problem(declared.Ref{Kind: declared.UserKind, Name: principal, Key: "password"}, err)
		}
	}
	if len(h.Access.Users) == 0 {
		return nil
	}
	return h.Access.addUser(AdminUser, nil)
}

// addUser adds a user unless an option has. It draws a password if the source, which may be nil, has none.
func (a *Access) addUser(name string, source *declared.Password) (err error) {
	if slices.ContainsFunc(a.Users, func(u User) bool { return u.Name == name }) {
		return nil
	}
	u := User{Name: name}
	if source != nil {
		if u.Password, err = source.Read(); u.Password != "" {
			u.Source = source.Source()
		}
	}
	u.Password = cmp.Or(u.Password, rand.Text())
	a.Users = append(a.Users, u)
	return err
}

// fitFiles leaves out what this cluster cannot have, and what its options set in another way. given are the settings of a node.
func (c *Cluster) fitFiles(nodes int, given map[string]string) error {
	set := c.hooks.declared
	if set == nil {
		return nil
	}
	set.LimitReplicas(nodes)
	maps.DeleteFunc(set.Settings, func(key string, _ *string) bool {
		_, isGiven := given[key]
		return isGiven || slices.ContainsFunc(machineSettings, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	})
	for _, t := range c.hooks.Topics {
		delete(set.Topics, t.Topic)
	}
	for _, t := range set.Topics {
		if !strings.EqualFold(given["remote.log.storage.system.enable"], "true") {
			delete(t.Configs, "remote.storage.enable")
		}
	}
	more, err := aclsOf(c.hooks.Access.ACLs)
	for principal, u := range set.Users {
		for i, a := range u.ACLs {
			if a.Permission == kmsg.ACLPermissionTypeAllow { // a test's clients have other addresses
				u.ACLs[i].Host = "*"
			}
		}
		for _, a := range more {
			if a.Principal == principal { // or the plan would remove it
				u.ACLs = append(u.ACLs, a)
			}
		}
		set.Users[principal] = declared.User{ACLs: manage.SortACLs(u.ACLs)} // storeAccess stores the passwords
	}
	return err
}

// applyFiles returns when all running nodes have what the files declare. keeps I6
func (c *Cluster) applyFiles(ctx context.Context) error {
	if c.hooks.declared == nil {
		return nil
	}
	n, err := c.adminNode()
	if err != nil {
		return err
	}
	admin, err := n.Admin()
	if err != nil {
		return err
	}
	defer admin.Close()
	registry := func(context.Context) (*serde.Registry, error) { return n.Schemas(), nil }
	p, err := plan.Make(ctx, plan.Cluster{Admin: admin, Registry: registry}, c.hooks.declared)
	if err != nil {
		return err
	}
	if err := p.Apply(ctx); err != nil {
		return err
	}
	return c.awaitMetadata(ctx)
}
