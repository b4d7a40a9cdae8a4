package declared

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/quota"
)

// Write writes a Set as one file, with the shortest keys that say the same. It writes no absent thing. keeps I1
func (s *Set) Write(w io.Writer) error {
	file := mapping()
	addUnlessEmpty(file, ClusterSection, configsNode(ClusterKind, s.Settings))
	addUnlessEmpty(file, TopicsSection, namedNode(s.Topics, topicNode))
	if s.Compatibility != "" {
		add(file, "compatibility", textNode(s.Compatibility))
	}
	addUnlessEmpty(file, SchemasSection, namedNode(s.Subjects, subjectNode))
	users := map[string]User{}
	for principal, u := range s.Users {
		users[UserName(principal)] = u
	}
	addUnlessEmpty(file, UsersSection, namedNode(users, userNode))
	quotas := &yaml.Node{Kind: yaml.SequenceNode}
	for _, name := range slices.Sorted(maps.Keys(s.Quotas)) {
		quotas.Content = append(quotas.Content, quotaNode(s.Quotas[name]))
	}
	addUnlessEmpty(file, QuotasSection, quotas)
	addUnlessEmpty(file, GroupsSection, namedNode(s.Groups, func(c Configs) *yaml.Node { return configsNode(GroupKind, c) }))
	if len(file.Content) == 0 {
		add(file, TopicsSection, mapping())
	}
	encoder := yaml.NewEncoder(w)
	encoder.SetIndent(2)
	return errors.Join(encoder.Encode(file), encoder.Close())
}

func mapping() *yaml.Node { return &yaml.Node{Kind: yaml.MappingNode} }

// textNode is quoted wherever YAML would read anything but a text.
func textNode(text string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
	if text == "<<" || strings.EqualFold(text, defaultWord) {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}

// valueNode leaves numbers and truth values without quotes.
func valueNode(value any) *yaml.Node {
	text := fmt.Sprint(value)
	if _, err := strconv.ParseFloat(text, 64); err == nil || text == "true" || text == "false" {
		return &yaml.Node{Kind: yaml.ScalarNode, Value: text}
	}
	return textNode(text)
}

// listNode has a short list on one line.
func listNode(texts []string) *yaml.Node {
	const lineMax = 80
	list := &yaml.Node{Kind: yaml.SequenceNode}
	if len(strings.Join(texts, ", ")) <= lineMax {
		list.Style = yaml.FlowStyle
	}
	for _, text := range texts {
		list.Content = append(list.Content, textNode(text))
	}
	return list
}

func add(to *yaml.Node, name string, value *yaml.Node) {
	to.Content = append(to.Content, textNode(name), value)
}

func addUnlessEmpty(to *yaml.Node, name string, value *yaml.Node) {
	if len(value.Content) > 0 {
		add(to, name, value)
	}
}

func namedNode[V any](all map[string]V, node func(V) *yaml.Node) *yaml.Node {
	n := mapping()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		add(n, name, node(all[name]))
	}
	return n
}

func configNode(kind Kind, key string, value *string) *yaml.Node {
	if value == nil {
		return &yaml.Node{Kind: yaml.ScalarNode, Value: defaultWord}
	}
	n := valueNode(WithUnit(key, *value))
	if o, err := Option(kind, key); err == nil && manage.OnlyQuireHas(o) {
		n.LineComment = "only Quire has this"
	}
	return n
}

func configsNode(kind Kind, configs Configs) *yaml.Node {
	n := mapping()
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		add(n, key, configNode(kind, key, configs[key]))
	}
	return n
}

func topicNode(t Topic) *yaml.Node {
	n, rest := mapping(), maps.Clone(t.Configs)
	if t.Partitions > 0 {
		add(n, "partitions", valueNode(t.Partitions))
	}
	if t.Replicas > 0 {
		add(n, "replicas", valueNode(t.Replicas))
	}
	retention := rest[retentionKey]
	hasRetention := retention != nil && WithUnit(retentionKey, *retention) != *retention
	if hasRetention {
		add(n, "retention", configNode(TopicKind, retentionKey, retention))
		delete(rest, retentionKey)
	}
	if p := rest[policyKey]; p != nil && *p == policy(true, hasRetention) {
		add(n, "compact", valueNode(true))
		delete(rest, policyKey)
	}
	addUnlessEmpty(n, "configs", configsNode(TopicKind, rest))
	return n
}

func subjectNode(s Subject) *yaml.Node {
	n := mapping()
	if s.Compatibility != "" {
		add(n, "compatibility", textNode(s.Compatibility))
	}
	if last := len(s.Versions) - 1; last >= 0 {
		n.Content = append(n.Content, schemaNode(s.Versions[last]).Content...)
		earlier := &yaml.Node{Kind: yaml.SequenceNode}
		for _, v := range s.Versions[:last] {
			earlier.Content = append(earlier.Content, schemaNode(v))
		}
		addUnlessEmpty(n, "earlier", earlier)
	}
	return n
}

func schemaNode(s Schema) *yaml.Node {
	n, references := mapping(), mapping()
	add(n, "type", textNode(strings.ToLower(s.Type.String())))
	for _, ref := range s.References {
		target := ref.Subject
		if ref.Version > 0 || referenceTo(ref.Name, target) != ref {
			target += ":" + strconv.Itoa(ref.Version)
		}
		add(references, ref.Name, textNode(target))
	}
	addUnlessEmpty(n, "references", references)
	add(n, "text", textNode(s.Text))
	return n
}

func userNode(u User) *yaml.Node {
	n := mapping()
	if p := u.Password; p != nil {
		source := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
		if p.File != "" {
			add(source, "file", textNode(p.File))
		} else {
			add(source, "env", textNode(p.Env))
		}
		add(n, "password", source)
	}
	if u.Mechanism != "" {
		add(n, "mechanism", textNode(u.Mechanism))
	}
	names := map[string][]string{}
	others := map[string]*yaml.Node{"allow": {Kind: yaml.SequenceNode}, "deny": {Kind: yaml.SequenceNode}}
	for _, right := range Rights(u.ACLs) {
		name, _ := starred(right.ACLPattern)
		rest := right
		for _, role := range roles {
			if right.has(role) {
				names[role.key] = append(names[role.key], name)
				isInRole := func(o kmsg.ACLOperation) bool { return slices.Contains(role.operations, o) }
				rest.Operations = slices.DeleteFunc(slices.Clone(rest.Operations), isInRole)
			}
		}
		if list := others[right.Permission()]; len(rest.Operations) > 0 {
			list.Content = append(list.Content, rightNode(rest))
		}
	}
	for _, role := range roles {
		addUnlessEmpty(n, role.key, listNode(names[role.key]))
	}
	addUnlessEmpty(n, "allow", others["allow"])
	addUnlessEmpty(n, "deny", others["deny"])
	return n
}

func (r Right) has(role role) bool {
	lacksOne := slices.ContainsFunc(role.operations, func(o kmsg.ACLOperation) bool { return !slices.Contains(r.Operations, o) })
	return r.Type == role.typ && r.Host == anyHost && !r.Deny && !lacksOne && r.isPlain()
}

func rightNode(r Right) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
	add(n, "operations", listNode(r.OperationNames()))
	switch name, _ := starred(r.ACLPattern); {
	case r.Type == acl.Cluster:
		add(n, "cluster", valueNode(true))
	case r.isPlain():
		add(n, manage.TypeName(r.Type), textNode(name))
	default:
		add(n, manage.TypeName(r.Type), textNode(r.Name))
	}
	if r.Host != anyHost {
		add(n, "host", textNode(r.Host))
	}
	if !r.isPlain() {
		add(n, "pattern", textNode(strings.ToLower(r.Pattern.String())))
	}
	return n
}

func quotaNode(q Quota) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
	for _, typ := range []string{manage.QuotaUser, manage.QuotaClient, manage.QuotaIP} {
		if name, used := q.Entity[typ]; name != nil {
			add(n, typ, textNode(*name))
		} else if used {
			add(n, defaultEntities[typ], valueNode(true))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(q.Limits)) {
		if limit := q.Limits[key]; limit != nil {
			add(n, LimitNames[quota.Kind(key)], valueNode(LimitWithUnit(key, *limit)))
		}
	}
	return n
}

// LimitWithUnit writes the limit of a quota as a file has it, and loses nothing.
func LimitWithUnit(key string, limit float64) string {
	text := strconv.FormatFloat(limit, 'f', -1, 64)
	switch quota.Kind(key) {
	case quota.Produce, quota.Fetch:
		return WithUnit(".bytes", text)
	case quota.RequestTime:
		return text + "%"
	}
	return text
}
