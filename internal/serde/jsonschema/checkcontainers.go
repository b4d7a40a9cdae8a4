package jsonschema

import (
	"bytes"
	"iter"
	"slices"

	"github.com/quire-log/quire/internal/serde/jsontape"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// parts iterates over the items or members of a value, for a step each, until the check has failed.
func (c *check) parts(v value) iter.Seq2[int, value] {
	return func(yield func(int, value) bool) {
		c.spend(c.tape.HiddenMembers(v))
		for i, part := range c.tape.Parts(v) {
			if !c.spend(1) || !yield(i, part) {
				return
			}
		}
	}
}

func (c *check) array(r *rule, v value, how reading, seen evaluated) fault {
	a := r.array
	if count := c.tape.Len(v); !a.length.has(count) {
		return countFault(r, v, "Items", count)
	}
	for i, item := range c.parts(v) {
		itemRule := a.others
		if i < len(a.tuple) {
			itemRule = a.tuple[i]
		} else if itemRule == nil {
			break
		}
		if f := c.apply(itemRule, item, how, nil); f.found() {
			return f
		}
		seen.add(i)
	}
	if a.isUnique {
		if f := c.unique(r, v); f.found() {
			return f
		}
	}
	if a.contains != nil {
		return c.contains(r, v, how, seen)
	}
	return fault{}
}

func (c *check) unique(r *rule, v value) fault {
	earlier := map[string]bool{}
	for _, item := range c.parts(v) {
		identity := string(c.identity(item))
		if earlier[identity] {
			return fault{r, "uniqueItems", item, 0}
		}
		earlier[identity] = true
	}
	return fault{}
}

func (c *check) contains(r *rule, v value, how reading, seen evaluated) fault {
	count := func(how reading, seen evaluated) (fitting int) {
		for i, item := range c.parts(v) {
			if c.fits(r.array.contains, item, how, nil) {
				seen.add(i)
				fitting++
			}
		}
		return fitting
	}
	wanted, fitting := r.array.contained, count(how, seen)
	if float64(fitting) >= wanted.least && wanted.most < float64(c.tape.Len(v)) {
		fitting = max(count(how.opposite(), nil), int(wanted.least))
	}
	switch {
	case wanted.has(fitting):
		return fault{}
	case fitting == 0:
		return fault{r, "contains", v, 0}
	}
	return countFault(r, v, "Contains", fitting)
}

func (c *check) object(r *rule, v value, how reading, seen evaluated) fault {
	o := r.object
	if count := c.tape.Len(v); !o.size.has(count) {
		return countFault(r, v, "Properties", count)
	}
	required := 0
	for i, member := range c.parts(v) {
		name := c.tape.Text(jsontape.NameOf(member))
		c.spend(len(name) / bytesPerCheckStep)
		p := o.properties[string(name)]
		if p.isRequired {
			required++
		}
		isCovered, f := c.member(o, p.rule, member, how)
		if f.found() {
			return f
		}
		if isCovered {
			seen.add(i)
		}
		for _, dependent := range o.dependents[string(name)] {
			if f := c.apply(dependent, v, how, seen); f.found() {
				return f
			}
		}
	}
	if required < o.required {
		return fault{r, "required", v, 0}
	}
	return fault{}
}

// member applies all subschemas of a member, and reports whether it has any. listed is that under properties.
func (c *check) member(o *objectRule, listed *rule, v value, how reading) (isCovered bool, f fault) {
	name := jsontape.NameOf(v)
	if f = c.apply(o.names, name, how, nil); f.found() {
		return false, f
	}
	if f = c.apply(listed, v, how, nil); f.found() {
		return false, f
	}
	isCovered = listed != nil
	for _, p := range o.patterns {
		if !c.matches(p.pattern, name, someDialect) {
			continue
		}
		if f = c.apply(p.rule, v, how, nil); f.found() && (how == everyDialect || c.matches(p.pattern, name, everyDialect)) {
			return false, f
		}
		// A member that does not fit can still be one of the others, for the dialects in which its name does not match.
		isCovered = isCovered || (!f.found() && (how == someDialect || c.matches(p.pattern, name, everyDialect)))
	}
	if isCovered || o.others == nil {
		return isCovered, fault{}
	}
	return true, c.apply(o.others, v, how, nil)
}

func (c *check) identity(v value) []byte {
	const stepsPerByte = 2 // a token can be a single byte
	if !c.spend(len(c.tape.Text(v)) * stepsPerByte) {
		return nil
	}
	return appendIdentity(nil, &c.tape, v)
}

// appendIdentity appends the same for equal values, whatever the order of their members and the spelling of their numbers.
func appendIdentity(dst []byte, tape *jsontape.Tape, v value) []byte {
	switch tape.Kind(v) {
	case orderedjson.Number:
		dst = parseDecimal(string(tape.Text(v))).appendTo(dst)
	case orderedjson.String:
		dst = orderedjson.AppendString(dst, string(tape.Text(v)))
	case orderedjson.Array:
		dst = append(dst, '[')
		for _, item := range tape.Parts(v) {
			dst = appendIdentity(dst, tape, item)
		}
	case orderedjson.Object:
		var members []value
		for _, member := range tape.Parts(v) {
			members = append(members, member)
		}
		slices.SortFunc(members, func(a, b value) int {
			return bytes.Compare(tape.Text(jsontape.NameOf(a)), tape.Text(jsontape.NameOf(b)))
		})
		dst = append(dst, '{')
		for _, member := range members {
			dst = appendIdentity(appendIdentity(dst, tape, jsontape.NameOf(member)), tape, member)
		}
	default:
		dst = append(dst, tape.Text(v)...)
	}
	return append(dst, ';')
}
