package declared

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/textfile"
)

// Stdin is the path that stands for standard input.
const Stdin = "-"

// Read joins files. A directory stands for all YAML files in it and below it. stdin is only read for the path Stdin.
func Read(paths []string, stdin io.Reader) (*Set, error) {
	set := NewSet()
	var problems []error
	for _, path := range paths {
		if path == Stdin {
			problems = append(problems, set.addStream(stdin)...)
			continue
		}
		files, err := filesAt(path)
		if err != nil {
			problems = append(problems, err)
		}
		for _, file := range files {
			if text, err := textfile.Read(file); err != nil {
				problems = append(problems, err)
			} else {
				problems = append(problems, set.add(file, filepath.Dir(file), text)...)
			}
		}
	}
	if len(problems) == 0 {
		problems = set.checkReferences()
	}
	if len(problems) > 0 {
		return nil, Join(problems)
	}
	return set, nil
}

// filesAt passes over hidden names, such as .git and the copies in a volume of Kubernetes.
func filesAt(path string) (files []string, _ error) {
	if info, err := os.Stat(path); err != nil {
		return nil, err
	} else if !info.IsDir() {
		return []string{path}, nil
	}
	err := fs.WalkDir(os.DirFS(path), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		ending := strings.ToLower(filepath.Ext(name))
		switch hidden := name != "." && strings.HasPrefix(entry.Name(), "."); {
		case hidden && entry.IsDir():
			return fs.SkipDir
		case !hidden && !entry.IsDir() && (ending == ".yaml" || ending == ".yml"):
			files = append(files, filepath.Join(path, name))
		}
		return nil
	})
	if err == nil && len(files) == 0 {
		err = fmt.Errorf("%s has no file that ends in .yaml or .yml", path)
	}
	return files, err
}

func (s *Set) addStream(in io.Reader) []error {
	const name = "standard input"
	text, err := io.ReadAll(io.LimitReader(in, textfile.BytesMax+1))
	if len(text) > textfile.BytesMax {
		err = fmt.Errorf("larger than %d MiB", textfile.BytesMax>>20)
	}
	if err == nil {
		text, _, err = textfile.Decode(text)
	}
	if err != nil {
		return []error{fmt.Errorf("%s: %w", name, err)}
	}
	return s.add(name, ".", text)
}

// A file may expand to visitsPerByte nodes for each of its bytes.
const visitsPerByte = 50

// add reads the documents of a file. Its paths are relative to dir.
func (s *Set) add(file, dir string, text []byte) []error {
	r := &reader{set: s, file: file, dir: dir, visitsLeft: visitsPerByte * len(text)}
	isEmpty := true
	for documents := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if err := documents.Decode(&document); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return append(r.problems, syntaxError(file, text, err))
		}
		top := field{"the file", document.Content[0].Line, document.Content[0]}
		isEmpty = isEmpty && top.isNull()
		r.document(top)
	}
	if isEmpty { // often what a failed export leaves behind
		return []error{fmt.Errorf("%s is empty", file)}
	}
	return r.problems
}

var (
	lineOfError  = lazy.Regexp(`^yaml: (?:line (\d+): )?`)
	indentingTab = lazy.Regexp(`(?m)^ *\t[ \t]*[^\s#]`)
	bareStar     = lazy.Regexp(`(?m)^(?:[^#'"\n]*[\[,:-])? *\*[^\w]`)
	aliasOfError = lazy.Regexp(`unknown anchor '(.*)' referenced`)
)

// syntaxError names the usual causes, for which the YAML library has only its own terms. keeps I3
func syntaxError(file string, text []byte, err error) error {
	placeOf := func(offset int) Place { return Place{file, 1 + bytes.Count(text[:offset], []byte("\n"))} }
	if alias := aliasOfError().FindStringSubmatch(err.Error()); alias != nil {
		at := placeOf(max(bytes.Index(text, []byte("*"+alias[1])), 0))
		return fmt.Errorf("%v: no anchor has the name after *; put a text that begins with * in quotes", at)
	}
	if at := indentingTab().FindIndex(text); at != nil {
		return fmt.Errorf("%v: the line is indented with a tab, and YAML takes only spaces", placeOf(at[0]))
	}
	if at := bytes.IndexRune(text, '\u00a0'); at >= 0 {
		return fmt.Errorf("%v: the line has a no-break space, as in text from a web page; type a plain one", placeOf(at))
	}
	if bytes.HasPrefix(text, []byte("```")) {
		return fmt.Errorf("%v: remove the lines with ```, which belong to Markdown", placeOf(0))
	}
	if at := bareStar().FindIndex(text); at != nil && strings.Contains(err.Error(), "alphabetic or numeric") {
		return fmt.Errorf(`%v: put * in quotes, as "*"`, placeOf(at[0]))
	}
	head := lineOfError().FindStringSubmatch(err.Error())
	if head == nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	cause := strings.TrimPrefix(err.Error(), head[0])
	if strings.Contains(cause, "UTF-8") {
		return fmt.Errorf("%s is not UTF-8: if it is Latin-1 or Windows-1252, save it as UTF-8", file)
	}
	if line, err := strconv.Atoi(head[1]); err == nil {
		file = Place{file, line}.String()
	}
	return fmt.Errorf("%s: this is not valid YAML (%s); check the indentation, the colons and the quotes from here on", file, cause)
}

func (r *reader) document(top field) {
	fields := slices.DeleteFunc(r.fields(top), func(f field) bool { return strings.HasPrefix(f.name, extensionPrefix) })
	sections := r.match(fields, "a file", fileKeys)
	named := func(section string) []field {
		if !sections[section].isSet() {
			return nil
		}
		return r.fields(sections[section])
	}
	for _, f := range named(ClusterSection) {
		key := strings.ToLower(f.name)
		if value, ok := r.config(f, ClusterKind, key); ok {
			declare(r, f, Ref{Kind: ClusterKind, Key: key}, r.set.Settings, value)
		}
	}
	for _, f := range named(TopicsSection) {
		r.topic(f)
	}
	if f := sections["compatibility"]; f.isSet() {
		level := r.level(f)
		r.agrees(f, Ref{Kind: RegistryKind}, r.set.Compatibility == level)
		r.set.Compatibility = level
	}
	for _, f := range named(SchemasSection) {
		r.subject(f)
	}
	for _, f := range named(UsersSection) {
		r.user(f)
	}
	if f := sections[QuotasSection]; f.isSet() && !f.isNull() {
		for _, item := range r.items(f) {
			r.quota(item)
		}
	}
	for _, f := range named(GroupsSection) {
		ref, configs := Ref{Kind: GroupKind, Name: f.name}, Configs{}
		r.configs(f, ref, configs)
		declare(r, f, ref, r.set.Groups, configs)
	}
}

// declare adds a thing, or a setting of the cluster. Several files may declare the same one if they agree.
func declare[M ~map[string]V, V any](r *reader, f field, ref Ref, all M, value V) {
	name := ref.Name + ref.Key
	if name == "" {
		r.problemf(f, "a %s needs a name", ref.Kind)
	}
	r.agrees(f, ref, reflect.DeepEqual(all[name], value))
	all[name] = value
}

func (r *reader) agrees(f field, ref Ref, isSame bool) {
	earlier, twice := r.set.places[ref]
	switch {
	case !twice:
		r.set.places[ref] = r.placeOf(f)
	case isSame:
	case ref.Key != "":
		r.problemf(f, "%s has another value at %v; declare it in one place", ref.Key, earlier)
	default:
		r.problemf(f, "%v is declared differently at %v; declare it in one place", ref, earlier)
	}
}

// path resolves the name of a file that this file refers to.
func (r *reader) path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(r.dir, name)
}
