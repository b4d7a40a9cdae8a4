package localcluster

import (
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// timeUnits are the last words of the settings that count in another unit than milliseconds.
var timeUnits = map[string]time.Duration{"hours": time.Hour, "minutes": time.Minute, "seconds": time.Second}

// WithoutUnit turns the value of a setting or a topic config, such as 7d or 1GiB, into Kafka's number. It returns any other
// value as it is, for the broker to judge.
func WithoutUnit(key, value string) string {
	if unit, ok := timeUnits[key[strings.LastIndexByte(key, '.')+1:]]; ok {
		_, notNumber := strconv.ParseInt(value, 10, 64)
		if d, err := units.ParseDuration(value); notNumber != nil && err == nil && d%unit == 0 {
			return strconv.FormatInt(int64(d/unit), 10)
		}
	}
	if number, err := manage.WithoutUnit(key, value); err == nil {
		return number
	}
	return value
}

// prepare reserves the ports, computes each node's settings, and formats the directories that are new.
func (c *Cluster) prepare(o Options) (err error) {
	given := make([]map[string]string, o.Nodes)
	for i := range given {
		if o.Properties != nil {
			given[i] = o.Properties(i + 1)
		}
	}
	if c.security, err = newSecurity(o.Hooks.Access, o.Nodes, given[0]); err != nil {
		return err
	}
	if err := c.fitFiles(o.Nodes, given[0]); err != nil {
		return err
	}
	var voters []string
	for i := range o.Nodes {
		number := 0
		if o.Port > 0 {
			number = o.Port + i
		}
		m, err := c.newMember(number)
		if err != nil {
			return err
		}
		c.members, voters = append(c.members, m), append(voters, fmt.Sprintf("%d@%s", i+1, m.controller))
	}
	clusterID := kmeta.RandomUUID().String()
	for i, m := range c.members {
		id := strconv.Itoa(i + 1)
		dir, p := filepath.Join(o.Dir, id), replicationDefaults(o.Nodes)
		p["admin.listener"] = ""
		p[config.FlushMessagesKey] = config.FlushNever
		maps.Copy(p, c.security.properties)
		maps.Copy(p, given[i])
		maps.Copy(p, c.security.listeners(m))
		maps.Copy(p, map[string]string{"node.id": id, "log.dirs": dir, "controller.quorum.voters": strings.Join(voters, ",")})
		c.security.addSuperUsers(p, c.hooks.declared != nil)
		if err := c.fixHTTPPorts(p); err != nil {
			return err
		}
		if err := c.prepareHTTP(registryPrefix, o.SchemaRegistry, o.SchemaRegistryPort, i, p); err != nil {
			return err
		}
		if err := c.prepareHTTP(recordsPrefix, o.HTTP, o.HTTPPort, i, p); err != nil {
			return err
		}
		m.options = node.Options{FS: vfs.OS(), Hooks: o.Hooks.TestHooks, Log: o.Log.With("node", i+1), Properties: p}
		if o.Dir == "" {
			m.options.FS = vfs.NewBoundedMem(len(given))
		}
		meta, formatted, err := logdir.Formatted(m.options.FS, dir)
		if formatted {
			clusterID = meta.ClusterID
		} else if err == nil {
			err = node.Format(m.options.FS, dir, clusterID, int32(i+1))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replicationDefaults fit the topics to the number of brokers.
func replicationDefaults(brokers int) map[string]string {
	factor, minISR := strconv.Itoa(min(brokers, 3)), strconv.Itoa(min((brokers+1)/2, 2))
	return map[string]string{
		"default.replication.factor":                       factor,
		"offsets.topic.replication.factor":                 factor,
		"transaction.state.log.replication.factor":         factor,
		"share.coordinator.state.topic.replication.factor": factor,
		"min.insync.replicas":                              minISR,
		"transaction.state.log.min.isr":                    minISR,
		"share.coordinator.state.topic.min.isr":            minISR,
	}
}

// newMember reserves a node's ports.
func (c *Cluster) newMember(clientPort int) (m *member, err error) {
	m = &member{}
	if m.client, err = c.bind(loopback, clientPort); err != nil {
		return nil, err
	}
	if m.controller, err = c.bind(loopback, 0); err != nil {
		return nil, err
	}
	if c.security.separatesNodes {
		if m.internal, err = c.bind(loopback, 0); err != nil {
			return nil, err
		}
	}
	if host := c.security.ContainerHost; host != "" {
		m.container, err = c.bindForContainers(host)
	}
	return m, err
}

// bindForContainers binds only the given address if it is one of this machine's. Where another name leads is unknown here. keeps I4
func (c *Cluster) bindForContainers(host string) (*port, error) {
	if net.ParseIP(host) != nil {
		if p, err := c.bind(host, 0); err == nil {
			return p, nil
		}
	}
	return c.bind(allAddresses, 0)
}

// fixHTTPPorts chooses the free ports of the console and the admin listener once, so that they survive a restart. keeps I1
func (c *Cluster) fixHTTPPorts(properties map[string]string) error {
	for _, key := range []string{"admin.listener", "console.listener"} {
		if properties[key] != loopback+":0" {
			continue
		}
		p, err := c.bind(loopback, 0)
		if err != nil {
			return err
		}
		properties[key] = p.String()
	}
	return nil
}
