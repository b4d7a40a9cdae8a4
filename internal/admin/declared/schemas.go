package declared

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/textfile"
)

func (r *reader) level(f field) string {
	text, ok := r.text(f)
	level := strings.ToUpper(strings.ReplaceAll(text, "-", "_"))
	if ok && !slices.Contains(manage.CompatibilityLevels, level) {
		r.problemf(f, "there is no level %.40q: write one of %s", text, strings.Join(manage.CompatibilityLevels, ", "))
	}
	return level
}

func (r *reader) subject(f field) {
	if f.name == "." || f.name == ".." {
		r.problemf(f, "%q is not a subject", f.name)
	}
	members := r.object(f, "a subject", subjectKeys)
	s := Subject{Absent: r.isAbsent(members)}
	if level := members["compatibility"]; level.isSet() {
		s.Compatibility = r.level(level)
	}
	if earlier := members["earlier"]; earlier.isSet() {
		for _, item := range r.items(earlier) {
			s.Versions = append(s.Versions, r.schema(item, r.object(item, "an earlier version", schemaKeys)))
		}
	}
	if onlyLevel := len(members) == 1 && s.Compatibility != ""; !onlyLevel && !s.Absent {
		s.Versions = append(s.Versions, r.schema(f, members))
	}
	declare(r, f, Ref{Kind: SubjectKind, Name: f.name}, r.set.Subjects, s)
}

func (r *reader) schema(f field, members map[string]field) (s Schema) {
	file, text := members["file"], members["text"]
	if file.isSet() == text.isSet() {
		r.problemf(f, "a schema needs either file or text")
		return s
	}
	source := text
	if file.isSet() {
		source = file
	}
	value, ok := r.text(source)
	if !ok {
		return s
	}
	var path string
	var err error
	raw := []byte(value)
	if file.isSet() {
		path = r.path(value)
		raw, err = textfile.Read(path)
	}
	if err == nil {
		s.Text, err = manage.SchemaText(raw)
	}
	switch language := members["type"]; {
	case err != nil:
	case !language.isSet():
		s.Type, err = manage.SchemaTypeOf(path, s.Text, "type:")
	case s.Type.UnmarshalText([]byte(language.value.Value)) != nil || language.value.Value == "":
		r.problemf(language, "type must be avro, protobuf or json")
	}
	if err != nil {
		r.problemf(source, "the schema cannot be read: %v", err)
	}
	if references := members["references"]; references.isSet() {
		for _, one := range r.fields(references) {
			target, _ := r.text(one)
			s.References = append(s.References, referenceTo(one.name, target))
		}
	}
	return s
}

// referenceTo reads SUBJECT or SUBJECT:VERSION. A subject in a context has colons too.
func referenceTo(name, target string) Reference {
	if subject, number, found := strings.CutLast(target, ":"); found {
		if version, err := strconv.ParseUint(number, 10, 31); err == nil {
			return Reference{name, subject, int(version)}
		}
	}
	return Reference{Name: name, Subject: target}
}

// A Version is one of a declared subject's. Index counts from 0.
type Version struct {
	Subject string
	Index   int
}

// Resolve returns the declared version that a reference means. It is not found if the Set has no versions of the subject.
func (s *Set) Resolve(ref Reference) (_ Version, found bool) {
	count := len(s.Subjects[ref.Subject].Versions)
	if ref.Version == 0 {
		return Version{ref.Subject, count - 1}, count > 0
	}
	return Version{ref.Subject, ref.Version - 1}, count > 0
}

// Versions returns all declared versions, each after the earlier ones of its subject and those that it refers to.
func (s *Set) Versions() []Version {
	all, _ := s.orderVersions()
	return all
}

func (s *Set) checkReferences() []error {
	_, problems := s.orderVersions()
	return problems
}

func (s *Set) orderVersions() (ordered []Version, problems []error) {
	isDone := map[Version]bool{} // false while the versions that it needs are added
	var add func(Version)
	add = func(v Version) {
		of := Ref{Kind: SubjectKind, Name: v.Subject}
		if done, begun := isDone[v]; begun && !done {
			problems = append(problems, s.Problem(of, errors.New("its references lead back to it")))
			return
		} else if done {
			return
		}
		isDone[v] = false
		if v.Index > 0 {
			add(Version{v.Subject, v.Index - 1})
		}
		for _, ref := range s.Subjects[v.Subject].Versions[v.Index].References {
			target, found := s.Resolve(ref)
			switch subject := s.Subjects[ref.Subject]; {
			case subject.Absent:
				problems = append(problems, s.Problem(of, fmt.Errorf("it refers to %s, which is declared as absent", ref.Subject)))
			case found && target.Index >= len(subject.Versions):
				problems = append(problems, s.Problem(of, fmt.Errorf("it refers to version %d of %s, but the file lists only %d: "+
					"the number counts the listed versions", ref.Version, ref.Subject, len(subject.Versions))))
			case found:
				add(target)
			}
		}
		isDone[v], ordered = true, append(ordered, v)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Subjects)) {
		if count := len(s.Subjects[name].Versions); count > 0 {
			add(Version{name, count - 1})
		}
	}
	return ordered, problems
}
