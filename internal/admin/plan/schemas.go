package plan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/security/acl"
)

// subjectRef names the registry itself for "".
func subjectRef(name string) declared.Ref {
	if name == "" {
		return declared.Ref{Kind: declared.RegistryKind}
	}
	return declared.Ref{Kind: declared.SubjectKind, Name: name}
}

// schemaWork is the changes of the registry.
type schemaWork struct {
	*registry
	want *declared.Set
	// levels has the new level of each subject, or "" to reset it. The subject "" has the default.
	levels  map[string]string
	pending []declared.Version
	// numbers has the registry's number of each declared version. That of a pending one is a guess until it is registered.
	numbers map[declared.Version]int
	// latest has the latest version of each subject that is referred to without being declared.
	latest      map[string]int
	oldSubjects []string
}

// schemaOf returns a declared version with the numbers of its references.
func (w *schemaWork) schemaOf(v declared.Version) sr.Schema {
	declaration := w.want.Subjects[v.Subject].Versions[v.Index]
	s := sr.Schema{Schema: declaration.Text, Type: declaration.Type}
	for _, ref := range declaration.References {
		number := cmp.Or(ref.Version, w.latest[ref.Subject])
		if target, isDeclared := w.want.Resolve(ref); isDeclared {
			number = w.numbers[target]
		}
		s.References = append(s.References, sr.SchemaReference{Name: ref.Name, Subject: ref.Subject, Version: number})
	}
	return s
}

// register sets the levels first, because they decide what can be registered. w may be nil.
func (w *schemaWork) register(ctx context.Context, _ sender) error {
	if w == nil {
		return nil
	}
	for _, subject := range sortedKeys(w.levels) {
		method, path, body := http.MethodPut, "/config", any(map[string]string{"compatibility": w.levels[subject]})
		if subject != "" {
			path += "/" + url.PathEscape(subject)
		}
		if w.levels[subject] == "" {
			method, body = http.MethodDelete, nil
		}
		if err := w.done(ctx, subject, w.api.Do(ctx, method, path, body, nil)); err != nil {
			return err
		}
	}
	for _, v := range w.pending {
		_, err := w.api.RegisterSchema(ctx, v.Subject, w.schemaOf(v), -1, -1)
		if err == nil {
			w.numbers[v], err = w.lookUp(ctx, v.Subject, w.schemaOf(v))
		}
		if err := w.done(ctx, v.Subject, err); err != nil {
			return err
		}
	}
	return nil
}

// delete deletes softly. w may be nil.
func (w *schemaWork) delete(ctx context.Context, _ sender) error {
	if w == nil {
		return nil
	}
	for _, subject := range w.oldSubjects {
		_, err := w.api.DeleteSubject(ctx, subject, sr.SoftDelete)
		if err := w.done(ctx, subject, err); err != nil {
			return err
		}
	}
	return nil
}

// done ends a request about a subject, or about the registry for "".
func (w *schemaWork) done(ctx context.Context, subject string, err error) error {
	if err == nil {
		deadline.Renew(ctx)
		return nil
	}
	return w.want.Problem(subjectRef(subject), w.explain(ctx, err))
}

// A subject is the state of a declared one.
type subject struct {
	config   subjectConfig
	versions []int
}

// A schemaPlanner compares the declared subjects with a registry.
type schemaPlanner struct {
	*planner
	*schemaWork
	want         *declared.Set
	defaultLevel string
	have         map[string]subject
	isPending    map[declared.Version]bool
	rehearsal    *schemaregistry.Rehearsal
	// rehearsed has the subjects whose versions the rehearsal has.
	rehearsed map[string]bool
}

func (p *planner) compareSchemas(ctx context.Context) error {
	if len(p.want.Subjects) == 0 && p.want.Compatibility == "" {
		return nil
	}
	r, err := openRegistry(ctx, p.cluster)
	if err != nil {
		return err
	} else if r == nil {
		return errors.New("the files declare schemas, but no broker serves a schema registry: " +
			"set schema.registry.listener, or name a registry with --schema-registry")
	}
	p.work.schemas = &schemaWork{
		registry: r, want: p.want, levels: map[string]string{}, numbers: map[declared.Version]int{}, latest: map[string]int{},
	}
	s := &schemaPlanner{
		planner: p, schemaWork: p.work.schemas, want: p.want, have: map[string]subject{}, isPending: map[declared.Version]bool{},
		rehearsal: schemaregistry.NewRehearsal(), rehearsed: map[string]bool{},
	}
	for _, compare := range []func(context.Context) error{s.compareLevels, s.compareVersions, s.compareAbsent, s.checkRights} {
		if err := compare(ctx); err != nil {
			return r.explain(ctx, err)
		}
	}
	return nil
}

func (s *schemaPlanner) compareLevels(ctx context.Context) (err error) {
	if s.defaultLevel, err = s.Compatibility(ctx, ""); err != nil {
		return err
	}
	if level := s.want.Compatibility; level != "" && level != s.defaultLevel {
		s.levels[""] = level
		s.change(Update, subjectRef("")).Values = []Value{{Key: "compatibility", Old: new(s.defaultLevel), New: &level}}
	}
	names := sortedKeys(s.want.Subjects)
	states, err := concurrently(ctx, names, func(ctx context.Context, name string) (have subject, err error) {
		if have.config, err = s.ownConfig(ctx, name); err == nil {
			have.versions, err = s.versions(ctx, name)
		}
		return have, s.done(ctx, name, err)
	})
	if err != nil {
		return err
	}
	for i, name := range names {
		have, want := states[i], s.want.Subjects[name]
		s.have[name] = have
		s.need(acl.Describe, acl.Topic, schemaregistry.TopicOf(name))
		v := Value{Key: "compatibility", Old: unlessEmpty(have.config.level()), New: unlessEmpty(want.Compatibility)}
		switch {
		case want.Absent, isSame(v.Old, v.New), v.New == nil && s.want.Partial:
			continue
		case v.New == nil && len(have.config) > 1:
			s.problemf(subjectRef(name), "its config has more than a level, which would all be removed: write compatibility: %s", *v.Old)
		case v.New == nil:
			v.Default = cmp.Or(s.want.Compatibility, s.defaultLevel)
		case v.Old == nil:
			v.Default = s.defaultLevel
		}
		s.levels[name] = want.Compatibility
		c := s.changeOf(name)
		c.Values = append(c.Values, v)
	}
	return nil
}

func unlessEmpty(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

func (s *schemaPlanner) changeOf(name string) *Change {
	if have := s.have[name]; len(have.versions) == 0 && len(have.config) == 0 {
		return s.change(Create, subjectRef(name))
	}
	return s.change(Update, subjectRef(name))
}

func (s *schemaPlanner) compareVersions(ctx context.Context) error {
	for _, v := range s.want.Versions() {
		want, have := s.want.Subjects[v.Subject], s.have[v.Subject].versions
		needsPending, err := s.resolveReferences(ctx, want.Versions[v.Index])
		if err == nil && !needsPending && len(have) > 0 {
			s.numbers[v], err = s.lookUp(ctx, v.Subject, s.schemaOf(v))
		}
		if err := s.done(ctx, v.Subject, err); err != nil {
			return err
		}
		followsPending := s.isPending[declared.Version{Subject: v.Subject, Index: v.Index - 1}]
		switch number := s.numbers[v]; {
		case number == 0:
			if err := s.addVersion(ctx, v, needsPending || followsPending); err != nil {
				return err
			}
		case followsPending:
			s.problemf(subjectRef(v.Subject), "an earlier version is not registered, and would now become the latest: remove it")
		case v.Index == len(want.Versions)-1 && number != slices.Max(have):
			s.Differs = true
			s.notef("The declared schema is version %d of %s, and version %d is its latest. "+
				"A registry does not register a schema twice; quire schema delete removes a version.", number, v.Subject, slices.Max(have))
		}
	}
	return nil
}

func (s *schemaPlanner) resolveReferences(ctx context.Context, schema declared.Schema) (needsPending bool, _ error) {
	for _, ref := range schema.References {
		if target, isDeclared := s.want.Resolve(ref); isDeclared {
			needsPending = needsPending || s.isPending[target]
			continue
		}
		numbers, err := s.versions(ctx, ref.Subject)
		if err != nil {
			return false, err
		} else if len(numbers) == 0 {
			return false, fmt.Errorf("it refers to subject %s, which is neither declared nor registered%s",
				ref.Subject, manage.DidYouMean(sortedKeys(s.want.Subjects), ref.Subject))
		}
		s.latest[ref.Subject] = slices.Max(numbers)
	}
	return needsPending, nil
}

// addVersion has the registry test a version, unless its verdict would depend on another change of the plan.
func (s *schemaPlanner) addVersion(ctx context.Context, v declared.Version, dependsOnPlan bool) error {
	have, schema := s.have[v.Subject], s.schemaOf(v)
	value := Value{Key: "version", New: new("a new " + strings.ToLower(schema.Type.String()) + " schema")}
	last := s.numbers[declared.Version{Subject: v.Subject, Index: v.Index - 1}]
	if len(have.versions) > 0 {
		last = max(last, slices.Max(have.versions))
		value.Old = new(fmt.Sprint(last))
	}
	c := s.changeOf(v.Subject)
	c.Values, c.identity = append(c.Values, value), c.identity+fmt.Sprint(schema)
	s.pending, s.isPending[v], s.numbers[v] = append(s.pending, v), true, last+1
	if s.onlyCompares {
		return nil
	}
	own, isChanged := s.levels[v.Subject]
	if !isChanged {
		own = have.config.level()
	}
	before, level := cmp.Or(have.config.level(), s.defaultLevel), cmp.Or(own, s.want.Compatibility, s.defaultLevel)
	if err := s.rehearse(ctx, v.Subject, schema.References); err != nil {
		return err
	}
	var refusal error
	if dependsOnPlan || level != before {
		refusal = s.rehearsal.Test(ctx, v.Subject, level, schema)
	} else if verdict, err := manage.TestSchema(ctx, s.Registry, v.Subject, schema); err != nil {
		return s.done(ctx, v.Subject, err)
	} else if !verdict.Compatible {
		refusal = errors.New(strings.Join(verdict.Problems, " "))
	}
	s.rehearsal.Add(sr.SubjectSchema{Subject: v.Subject, Version: s.numbers[v], Schema: schema})
	if refusal != nil {
		s.problemf(subjectRef(v.Subject), "the schema cannot be registered (%s): %w", level, refusal)
	} else if last > 0 {
		c.Values[len(c.Values)-1].New = new(fmt.Sprintf("%s, which passes the level %s", *value.New, level))
	}
	return nil
}

// rehearse gives the rehearsal the registered versions of a subject, and of all that they and some references refer to.
func (s *schemaPlanner) rehearse(ctx context.Context, name string, references []sr.SchemaReference) error {
	if have, isDeclared := s.have[name]; !s.rehearsed[name] && (!isDeclared || len(have.versions) > 0) {
		versions, err := s.api.Schemas(ctx, name)
		if err != nil && !isMissing(err) {
			return s.done(ctx, name, err)
		}
		for _, v := range versions {
			s.rehearsal.Add(v)
			references = slices.Concat(references, v.References)
		}
	}
	s.rehearsed[name] = true
	for _, ref := range references {
		if s.rehearsed[ref.Subject] {
			continue
		}
		if err := s.rehearse(ctx, ref.Subject, nil); err != nil {
			return err
		}
	}
	return nil
}

// compareAbsent deletes a subject after those that refer to it, as the registry demands.
func (s *schemaPlanner) compareAbsent(ctx context.Context) error {
	isAdded := map[string]bool{}
	var add func(name string) error
	add = func(name string) error {
		if isAdded[name] || !s.want.Subjects[name].Absent || len(s.have[name].versions) == 0 {
			return nil
		}
		isAdded[name] = true
		for _, number := range s.have[name].versions {
			referrers, err := s.api.SchemaReferences(ctx, name, number)
			if err := s.done(ctx, name, err); err != nil {
				return err
			}
			for _, r := range referrers {
				if !s.want.Subjects[r.Subject].Absent {
					s.problemf(subjectRef(name), "it cannot be deleted, because version %d of %s refers to it", r.Version, r.Subject)
				} else if err := add(r.Subject); err != nil {
					return err
				}
			}
		}
		c := s.change(Delete, subjectRef(name))
		c.identity = fmt.Sprint(s.have[name].versions)
		c.causef("Its records can still be decoded, but a topic that validates by this subject refuses new ones.")
		s.oldSubjects = append(s.oldSubjects, name)
		return nil
	}
	for _, name := range sortedKeys(s.want.Subjects) {
		if err := add(name); err != nil {
			return err
		}
	}
	return nil
}

// checkRights checks the mode of each subject that changes and, in the cluster's own registry, the caller's ACLs. keeps I1
func (s *schemaPlanner) checkRights(ctx context.Context) error {
	operations := map[string][]acl.Operation{}
	for name := range s.levels {
		operations[name] = append(operations[name], acl.AlterConfigs)
	}
	for _, v := range s.pending {
		operations[v.Subject] = append(operations[v.Subject], acl.Write)
	}
	for _, name := range s.oldSubjects {
		operations[name] = append(operations[name], acl.Delete)
		s.need(acl.Delete, acl.Topic, schemaregistry.TopicOf(name))
	}
	if len(operations) == 0 || s.onlyCompares {
		return nil
	}
	names := sortedKeys(operations)
	modes, err := concurrently(ctx, names, s.Mode)
	if err != nil {
		return err
	}
	for i, name := range names {
		if modes[i] != "" && modes[i] != "READWRITE" {
			s.problemf(subjectRef(name), "its mode is %s, so the registry takes no change", modes[i])
		}
	}
	if !s.IsBuiltIn() {
		return nil
	}
	topicNames := []string{schemaregistry.Topic}
	for _, name := range names {
		topicNames = append(topicNames, cmp.Or(schemaregistry.TopicOf(name), schemaregistry.Topic))
	}
	topics, err := s.topics(ctx, slices.Compact(slices.Sorted(slices.Values(topicNames))))
	if err != nil {
		return err
	}
	may := func(op acl.Operation, topic string) bool {
		t := topics[topic]
		return t != nil && (allows(t.AuthorizedOperations, op) || t.ErrorCode == kerr.InvalidTopicException.Code)
	}
	if may(acl.Write, schemaregistry.Topic) {
		return nil
	}
	for _, name := range names {
		of, topic := subjectRef(name), schemaregistry.TopicOf(name)
		for _, op := range slices.Compact(operations[name]) {
			if name == "" {
				s.problem(of, denied("Write on topic "+schemaregistry.Topic))
			} else if !may(op, topic) {
				s.problem(of, denied(need{op, acl.Topic, topic}.String()))
			}
		}
	}
	return nil
}

// SchemaDeletion is the plan to delete some versions of a subject. validating has the topics that check their records by it.
func SchemaDeletion(subject string, versions []int, validating []string) *Preview {
	p := &Preview{}
	p.Same(subject, versions)
	p.AtMost(int64(len(validating)))
	var numbers []string
	for _, version := range versions {
		numbers = append(numbers, strconv.Itoa(version))
	}
	p.Sayf(Plain, "This deletes %s of %s: %s.", units.Count(int64(len(versions)), "version"), subject, units.Some(numbers))
	if len(validating) > 0 {
		p.Sayf(Loss, "Validation will then refuse new records of the deleted versions in topic %s.", strings.Join(validating, ", "))
	}
	return p
}
