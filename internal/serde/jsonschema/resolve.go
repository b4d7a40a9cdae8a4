package jsonschema

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/serde/orderedjson"
	"github.com/quire-log/quire/internal/serde/schema"
)

// A location is a JSON value that is read as a schema.
type location struct {
	json  *orderedjson.Value
	draft draft
	base  string // the address against which a $ref in it is resolved, before its own $id is applied
	at    *place // for errors
}

// child returns the location of a member or an item.
func (l location) child(step string, json *orderedjson.Value) location {
	return location{json, l.draft, l.base, l.at.then("/" + step)}
}

func (l location) member(name string) location { return l.child(name, l.json.Get(name)) }

func (l location) item(i int) location { return l.child(strconv.Itoa(i), l.json.Items()[i]) }

func (l location) errorf(format string, args ...any) error {
	return fmt.Errorf("%s: %w", l.at, fmt.Errorf(format, args...))
}

// entered applies the location's $id to its base.
func (l location) entered() (location, error) {
	declared := l.json.Get(l.draft.idKeyword())
	if declared.Kind() != orderedjson.String {
		return l, nil
	}
	base, err := resolveAddress(l.base, declared.Text())
	if err != nil {
		return l, l.errorf("%s %w", l.draft.idKeyword(), err)
	}
	l.base = base
	return l, nil
}

// A resolver finds the target of a $ref among the schema and its references. It knows no other source. keeps I2
type resolver struct {
	draft        draft
	anchorsSince draft                    // the first draft in which $anchor counts
	references   map[string]schema.Source // by address
	known        map[string]location      // documents and $id by "address#", and anchors by "address#name"
	resolved     map[[2]string]location   // by base and $ref
	count        int                      // against AddressesMax
}

// rootAddress is the address of a schema of the later drafts that has no $id. In the earlier drafts, it has none.
const rootAddress = "registry:/schema/root"

func newResolver(root *orderedjson.Value, references []schema.Source, anchorsSince draft) (*resolver, location, error) {
	r := &resolver{
		draft: draftOf(root, draft7), anchorsSince: anchorsSince,
		references: map[string]schema.Source{}, known: map[string]location{}, resolved: map[[2]string]location{},
	}
	start := location{json: root, draft: r.draft, at: &place{step: "#"}}
	if r.draft == draft2020 {
		start.base = rootAddress
	}
	inside, err := start.entered()
	for _, source := range references {
		if address, err := resolveAddress(inside.base, source.Name); err == nil && !strings.Contains(source.Name, "#") {
			r.references[address] = source
		}
		r.references[source.Name] = source
	}
	r.known[start.base+"#"] = start
	r.index(start)
	if tooMany := r.spend(0); tooMany != nil {
		err = fmt.Errorf("the schema %w", tooMany)
	}
	return r, start, err
}

// spend counts addresses, each of which may take as much time and memory as AddressBytesMax.
func (r *resolver) spend(addresses int) error {
	if r.count += addresses; r.count > AddressesMax {
		return fmt.Errorf("goes beyond %d addresses in $id, $anchor and $ref", AddressesMax)
	}
	return nil
}

// index notes every $id and anchor in a document. An invalid $id matters only if it is loaded, and is reported then.
func (r *resolver) index(l location) {
	inside, err := l.entered()
	if err != nil {
		r.count++
		return
	}
	var names []string
	if id := l.json.Get(l.draft.idKeyword()); id.Kind() == orderedjson.String {
		names = append(names, inside.base+"#"+fragmentOf(id.Text()))
	}
	for _, anchor := range []string{"$anchor", "$dynamicAnchor"} {
		if name := l.json.Get(anchor).Text(); name != "" && l.draft >= r.anchorsSince {
			names = append(names, inside.base+"#"+name)
		}
	}
	r.count += len(names)
	for _, name := range names {
		if _, taken := r.known[name]; !taken {
			r.known[name] = l
		}
	}
	for name, member := range l.json.Members() {
		if member.Kind() >= orderedjson.Array && r.count <= AddressesMax {
			r.index(inside.member(name))
		}
	}
	for i, item := range l.json.Items() {
		if item.Kind() >= orderedjson.Array && r.count <= AddressesMax {
			r.index(inside.item(i))
		}
	}
}

// resolve returns the target of a $ref that stands in a location.
func (r *resolver) resolve(from location, ref string) (location, error) {
	key := [2]string{from.base, ref}
	if target, ok := r.resolved[key]; ok {
		return target, nil
	}
	target, err := r.find(from, ref)
	if err == nil {
		r.resolved[key] = target
	}
	return target, cmp.Or(r.spend(1+strings.Count(ref, "/")), err)
}

func (r *resolver) find(from location, ref string) (location, error) {
	fragment := fragmentOf(ref)
	address, err := resolveAddress(from.base, ref)
	if err != nil {
		return from, err
	}
	if _, isName := r.references[ref]; isName && fragment != "" && from.draft < draft2020 {
		address, fragment = ref, "" // a reference whose name has a fragment stands for the target itself
	}
	document, err := r.document(address, ref)
	if err != nil {
		return from, err
	}
	if anchored, ok := r.known[address+"#"+fragment]; ok {
		return anchored, nil
	}
	if len(fragment) > 1 && fragment[0] == '/' {
		return followPointer(document, fragment)
	}
	if inside, err := document.entered(); err == nil {
		if anchored, ok := r.known[inside.base+"#"+fragment]; ok {
			return anchored, nil
		}
	}
	if from.draft == draft2020 {
		return from, fmt.Errorf("%q names no anchor", shortened(ref))
	}
	return document, nil // as in Confluent's registry
}

// document returns the document at an address, and parses it if it is a reference that was not needed before.
func (r *resolver) document(address, ref string) (location, error) {
	if document, ok := r.known[address+"#"]; ok {
		return document, nil
	}
	source, ok := r.references[address]
	if name, _, _ := strings.Cut(ref, "#"); !ok && r.draft == draft2020 {
		source, ok = r.references[name]
	}
	if !ok && r.draft == draft2020 && draftAt(address, 0) == draft2020 { // Confluent's registry has these meta-schemas built in
		source, ok = schema.Source{Name: address, Text: `{"type":["object","boolean"]}`}, true
	}
	if !ok {
		return location{}, fmt.Errorf("%q is not among the schema's references, and the registry fetches nothing", shortened(ref))
	}
	if document, ok := r.known[source.Name]; ok {
		return document, nil
	}
	json, err := parseJSON(source.Text)
	if err != nil {
		return location{}, fmt.Errorf("%q: %w", shortened(ref), err)
	}
	document := location{json, r.draft, address, &place{step: shortened(source.Name) + "#"}}
	if declared := draftOf(json, r.draft); r.draft != draft2020 && declared != draft2020 {
		document.draft = declared
	}
	r.known[address+"#"], r.known[source.Name] = document, document
	r.index(document)
	return document, nil
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

func followPointer(from location, pointer string) (location, error) {
	for step := range strings.SplitSeq(pointer[1:], "/") {
		l, err := from.entered()
		if err != nil {
			return l, err
		}
		name, err := url.QueryUnescape(step)
		if i, notIndex := strconv.Atoi(name); notIndex == nil && i >= 0 && i < len(l.json.Items()) {
			l = l.item(i)
		} else {
			l = l.member(pointerEscapes.Replace(name))
		}
		if err != nil || l.json == nil {
			return l, fmt.Errorf("leads to %s, which does not exist", l.at)
		}
		from = l
	}
	return from, nil
}

// resolveAddress resolves an address against a base, which may itself be relative or empty. It drops the fragment.
func resolveAddress(base, ref string) (string, error) {
	if len(base) > AddressBytesMax || len(ref) > AddressBytesMax {
		return "", fmt.Errorf("gives an address of more than %d bytes", AddressBytesMax)
	}
	address, fragment, _ := strings.Cut(ref, "#")
	relative, refErr := url.Parse(address)
	from, baseErr := url.Parse(base)
	hasForbidden := strings.ContainsAny(ref, " \"<>\\^`{|}\t\r\n") || strings.Contains(fragment, "#")
	if errors.Join(refErr, baseErr) != nil || hasForbidden {
		return "", fmt.Errorf("%q is not a valid URI", shortened(ref))
	}
	if address == "" || base == "" || from.Opaque != "" || relative.IsAbs() {
		return cmp.Or(address, base), nil
	}
	joined := from.ResolveReference(relative)
	joined.OmitHost = from.OmitHost
	resolved := joined.String()
	if !strings.HasPrefix(base, "/") && !strings.HasPrefix(address, "/") {
		resolved = strings.TrimPrefix(resolved, "/") // which ResolveReference adds to a relative base
	}
	return resolved, nil
}

func fragmentOf(ref string) string {
	_, fragment, _ := strings.Cut(ref, "#")
	return fragment
}
