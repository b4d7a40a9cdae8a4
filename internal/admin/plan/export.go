package plan

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
)

// An exporter fills a Set.
type exporter struct {
	*reader
	cluster Cluster
	set     *declared.Set
	notes   []string
	// omitted has the configs that no file can declare.
	omitted map[string]bool
}

// Export returns what a cluster has of some of declared.Sections. Each note is a sentence about something that is left out.
func Export(ctx context.Context, c Cluster, sections []string) (_ *declared.Set, notes []string, err error) {
	e := &exporter{reader: newReader(c), cluster: c, set: declared.NewSet(), omitted: map[string]bool{}}
	for _, section := range sections {
		switch section {
		case declared.ClusterSection:
			err = e.exportSettings(ctx)
		case declared.TopicsSection:
			err = e.exportTopics(ctx)
		case declared.SchemasSection:
			err = e.exportSchemas(ctx)
		case declared.UsersSection:
			err = e.exportUsers(ctx)
		case declared.QuotasSection:
			e.set.Quotas, err = e.quotas(ctx)
		case declared.GroupsSection:
			err = e.exportGroups(ctx)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("exporting the section %s: %w", section, err)
		}
		deadline.Renew(ctx)
	}
	if len(e.omitted) > 0 {
		e.notes = append(e.notes, "Secret, temporary and unknown configs are left out: "+units.Some(sortedKeys(e.omitted))+".")
	}
	return e.set, e.notes, nil
}

// managed returns the configs of some things that a file can declare.
func (e *exporter) managed(ctx context.Context, kind declared.Kind, names []string) (map[string]declared.Configs, error) {
	described, err := e.configs(ctx, kind, names)
	if err != nil {
		return nil, err
	}
	all := map[string]declared.Configs{}
	for _, name := range names {
		if err := described[name].err; client.Is(err, kerr.UnknownTopicOrPartition) { // it has just been deleted
			continue
		} else if err != nil {
			return nil, err
		}
		all[name] = described[name].own()
		for key, value := range all[name] {
			if value != nil && isManaged(kind, key) {
				continue
			}
			if delete(all[name], key); !metadata.IsState(key) {
				e.omitted[key] = true
			}
		}
	}
	return all, nil
}

func (e *exporter) exportSettings(ctx context.Context) error {
	all, err := e.managed(ctx, declared.ClusterKind, []string{""})
	e.set.Settings = all[""]
	return err
}

func (e *exporter) exportTopics(ctx context.Context) error {
	topics, err := e.visibleTopics(ctx)
	if err != nil {
		return err
	}
	names := slices.DeleteFunc(sortedKeys(topics), declared.IsInternal)
	configs, err := e.managed(ctx, declared.TopicKind, names)
	if err != nil {
		return err
	}
	for _, name := range sortedKeys(configs) {
		t := declared.Topic{Partitions: int32(len(topics[name].Partitions)), Configs: configs[name]}
		if t.Replicas, err = e.replicas(ctx, topics[name]); err != nil {
			return err
		}
		e.set.Topics[name] = t
	}
	seesAll, err := e.seesAllTopics(ctx)
	if !seesAll {
		e.notes = append(e.notes, "The topics and subjects that you may not describe are left out.")
	}
	return err
}

func (e *exporter) exportGroups(ctx context.Context) error {
	apis, err := e.admin.APIs(ctx, "describeFeatures")
	if err != nil {
		return err
	}
	if apis[kmsg.ListConfigResources] < 1 {
		e.notes = append(e.notes, "The configs of groups are left out, because Kafka lists them only from 4.1 on.")
		return nil
	}
	req := kmsg.NewPtrListConfigResourcesRequest()
	req.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}
	resp, err := client.Call[*kmsg.ListConfigResourcesResponse](ctx, e.admin, "listConfigResources", req)
	if err == nil {
		err = client.BrokerError(resp.ErrorCode, nil)
	}
	if err != nil {
		return client.Needs(err, "DescribeConfigs on the cluster")
	}
	var names []string
	for _, r := range resp.ConfigResources {
		names = append(names, r.Name)
	}
	e.set.Groups, err = e.managed(ctx, declared.GroupKind, names)
	maps.DeleteFunc(e.set.Groups, func(_ string, c declared.Configs) bool { return len(c) == 0 })
	return err
}

func (e *exporter) exportUsers(ctx context.Context) error {
	acls, err := e.acls(ctx)
	if err != nil {
		return err
	}
	for principal, own := range acls {
		e.set.Users[principal] = declared.User{ACLs: manage.SortACLs(own)}
	}
	credentials, err := manage.DescribeUsers(ctx, e.admin)
	isTaken := map[string]bool{}
	for _, name := range sortedKeys(credentials) {
		u, variable := e.set.Users["User:"+name], passwordVariable(name)
		for n := 2; isTaken[variable]; n++ { // or shop-a and shop.a would get the same password
			variable = fmt.Sprintf("%s_%d", passwordVariable(name), n)
		}
		u.Password, isTaken[variable] = &declared.Password{Env: variable}, true
		if mechanisms := sortedKeys(credentials[name]); len(mechanisms) == 1 {
			u.Mechanism = mechanisms[0]
		}
		e.set.Users["User:"+name] = u
	}
	return err
}

func passwordVariable(user string) string {
	return "QUIRE_PASSWORD_" + strings.Map(func(r rune) rune {
		if (r >= 'A' && r <= 'Z') || (r >= '0' && r <= '9') {
			return r
		}
		return '_'
	}, strings.ToUpper(user))
}

// exportSchemas exports the latest version of each subject, and the earlier ones that an exported version refers to.
func (e *exporter) exportSchemas(ctx context.Context) error {
	r, err := openRegistry(ctx, e.cluster)
	if r == nil || err != nil {
		return err
	}
	return r.explain(ctx, e.exportSubjects(ctx, r))
}

func (e *exporter) exportSubjects(ctx context.Context, r *registry) error {
	level, err := r.Compatibility(ctx, "")
	if err != nil {
		return err
	}
	if level != "BACKWARD" {
		e.set.Compatibility = level
	}
	names, err := r.api.Subjects(ctx)
	if err != nil {
		return err
	}
	configs, err := concurrently(ctx, names, r.ownConfig)
	if err != nil {
		return err
	}
	versions, err := r.neededVersions(ctx, names)
	if err != nil {
		return err
	}
	var incomplete []string
	for i, name := range names {
		if len(versions[name]) == 0 {
			continue
		}
		s := declared.Subject{Compatibility: configs[i].level()}
		hasMore := len(configs[i]) > 1
		for _, v := range versions[name] {
			s.Versions = append(s.Versions, exportedSchema(v.Schema, versions))
			hasMore = hasMore || v.SchemaMetadata != nil || v.SchemaRuleSet != nil
		}
		if e.set.Subjects[name] = s; hasMore {
			incomplete = append(incomplete, name)
		}
	}
	if len(incomplete) > 0 {
		e.notes = append(e.notes, "The metadata, rules and further configs of these subjects are left out: "+units.Some(incomplete)+".")
	}
	return nil
}

// neededVersions returns them by subject, in the order of their numbers.
func (r *registry) neededVersions(ctx context.Context, subjects []string) (map[string][]sr.SubjectSchema, error) {
	var wanted []sr.SubjectVersion
	for _, name := range subjects {
		wanted = append(wanted, sr.SubjectVersion{Subject: name, Version: -1})
	}
	versions, isWanted := map[string][]sr.SubjectSchema{}, map[sr.SubjectVersion]bool{}
	for len(wanted) > 0 {
		found, err := concurrently(ctx, wanted, func(ctx context.Context, v sr.SubjectVersion) (sr.SubjectSchema, error) {
			defer deadline.Renew(ctx)
			found, err := r.api.SchemaByVersion(ctx, v.Subject, v.Version)
			if isMissing(err) && v.Version < 0 { // the subject has just been deleted
				return sr.SubjectSchema{}, nil
			}
			return found, err
		})
		if err != nil {
			return nil, err
		}
		for i, v := range found {
			if name := wanted[i].Subject; v.Version > 0 {
				versions[name], isWanted[sr.SubjectVersion{Subject: name, Version: v.Version}] = append(versions[name], v), true
			}
		}
		wanted = nil
		for _, v := range found {
			for _, ref := range v.References {
				if target := (sr.SubjectVersion{Subject: ref.Subject, Version: ref.Version}); !isWanted[target] {
					wanted, isWanted[target] = append(wanted, target), true
				}
			}
		}
	}
	for _, all := range versions {
		slices.SortFunc(all, func(a, b sr.SubjectSchema) int { return cmp.Compare(a.Version, b.Version) })
	}
	return versions, nil
}

// exportedSchema indents JSON, which a registry stores on one line, and counts references among the exported versions.
func exportedSchema(s sr.Schema, versions map[string][]sr.SubjectSchema) declared.Schema {
	exported := declared.Schema{Type: s.Type, Text: s.Schema}
	if indented := new(bytes.Buffer); s.Type != sr.TypeProtobuf && json.Indent(indented, []byte(s.Schema), "", "  ") == nil {
		exported.Text = indented.String() + "\n"
	}
	for _, ref := range s.References {
		listed := versions[ref.Subject]
		position := 1 + slices.IndexFunc(listed, func(v sr.SubjectSchema) bool { return v.Version == ref.Version })
		if position == len(listed) {
			position = 0
		}
		exported.References = append(exported.References, declared.Reference{Name: ref.Name, Subject: ref.Subject, Version: position})
	}
	return exported
}
