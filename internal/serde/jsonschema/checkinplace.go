package jsonschema

import "github.com/quire-log/quire/internal/serde/orderedjson"

// inPlace applies the subschemas that are about the value itself.
func (c *check) inPlace(r *rule, v value, how reading, seen evaluated) fault {
	p := r.inPlace
	for _, ref := range p.references {
		if f := c.apply(c.targetOf(ref), v, how, seen); f.found() {
			return f
		}
	}
	for _, part := range p.allOf {
		if f := c.apply(part, v, how, seen); f.found() {
			return f
		}
	}
	if len(p.anyOf) > 0 && !c.fitsAny(p.anyOf, v, how, seen) {
		return fault{r, "anyOf", v, 0}
	}
	if len(p.oneOf) > 0 {
		if count := c.countOneOf(p.oneOf, v, how, seen); count != 1 {
			return fault{r, "oneOf", v, count}
		}
	}
	if p.not != nil && c.fits(p.not, v, how.opposite(), nil) {
		return fault{r, "not", v, 0}
	}
	if p.condition != nil {
		return c.condition(p, v, how, seen)
	}
	return fault{}
}

func (c *check) fits(r *rule, v value, how reading, seen evaluated) bool {
	return !c.apply(r, v, how, seen).found()
}

// targetOf prefers the outermost subschema that declares the same dynamic anchor.
func (c *check) targetOf(ref ruleReference) *rule {
	if ref.isDynamic && c.spend(len(c.scopes)) {
		for _, scope := range c.scopes {
			if outer := scope.dynamicAnchors[ref.anchor]; outer != nil {
				return outer
			}
		}
	}
	return ref.target
}

func (c *check) fitsAny(parts []*rule, v value, how reading, seen evaluated) (fits bool) {
	for _, part := range parts {
		fits = c.fits(part, v, how, seen) || fits
		if (fits && seen == nil) || c.err != nil {
			break
		}
	}
	return fits
}

// countOneOf counts the parts that fit. It returns 1 if the verdict of the reading is that exactly one does.
func (c *check) countOneOf(parts []*rule, v value, how reading, seen evaluated) int32 {
	count := func(how reading, seen evaluated) (fitting int32) {
		for _, part := range parts {
			if c.err == nil && c.fits(part, v, how, seen) {
				fitting++
			}
		}
		return fitting
	}
	fitting := count(how, seen)
	switch {
	case how == someDialect && fitting > 1:
		return max(count(everyDialect, nil), 1)
	case how == everyDialect && fitting == 1:
		return count(someDialect, nil)
	}
	return fitting
}

func (c *check) condition(p *inPlaceRule, v value, how reading, seen evaluated) fault {
	holds := c.fits(p.condition, v, how, seen)
	branch, other := p.otherwise, p.then
	if holds {
		branch, other = p.then, p.otherwise
	}
	f := c.apply(branch, v, how, seen)
	isSettled := holds == (how == everyDialect) || f.found() == (how == everyDialect)
	if isSettled || c.fits(p.condition, v, how.opposite(), nil) == holds {
		return f
	}
	return c.apply(other, v, how, seen) // the dialects take different branches
}

// evaluated has a bit for each item or member of a value, which is set if a subschema has applied to it. nil means that nobody asks.
type evaluated []uint64

func (c *check) newEvaluated(v value) evaluated {
	const stepsPerWord = 32 // which bounds the memory of all sets together
	words := c.tape.Len(v)/64 + 1
	if !c.spend(words * stepsPerWord) {
		return nil
	}
	return make(evaluated, words)
}

func (e evaluated) add(i int) {
	if e != nil {
		e[i/64] |= 1 << (i % 64)
	}
}

func (e evaluated) has(i int) bool { return e != nil && e[i/64]&(1<<(i%64)) != 0 }

func (e evaluated) addAll(other evaluated) {
	for i := range min(len(e), len(other)) {
		e[i] |= other[i]
	}
}

// unevaluated returns the subschema for the parts that no other has evaluated, or nil. p may be nil.
func (p *inPlaceRule) unevaluated(kind orderedjson.Kind) *rule {
	switch {
	case p != nil && kind == orderedjson.Array:
		return p.unevaluatedItems
	case p != nil && kind == orderedjson.Object:
		return p.unevaluatedProperties
	}
	return nil
}

func (c *check) unevaluated(rest *rule, v value, how reading, seen evaluated) fault {
	for i, part := range c.parts(v) {
		if seen.has(i) {
			continue
		}
		if f := c.apply(rest, part, how, nil); f.found() {
			return f
		}
		seen.add(i)
	}
	return fault{}
}
