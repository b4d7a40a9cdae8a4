//go:build ruleguard

package lintrules

import "github.com/quasilyte/go-ruleguard/dsl"

func firstOfErrors(m dsl.Matcher) {
	m.Match(`cmp.Or($*_)`).
		Where(m["$$"].Type.Is(`error`)).
		Report(`cmp.Or evaluates all of its errors and drops all but one: test each in turn, or use errors.Join`)
}

// A condition may declare what it tests, and may assign the results of a call whose error it tests.
func sideEffectInCondition(m dsl.Matcher) {
	m.Match(
		`if $init; $_ { $*_ }`, `if $init; $_ { $*_ } else $_`,
		`switch $init; $_ { $*_ }`, `switch $init; { $*_ }`,
	).
		Where(!m["init"].Text.Matches(`^[\w, ]+ := `) && !m["init"].Text.Matches(`^[^=]*\b(err|\w+Err) = `)).
		Report(`the condition hides a side effect: give it a statement of its own`)
}
