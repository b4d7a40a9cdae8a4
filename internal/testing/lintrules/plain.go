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
	const advice = `the condition hides a side effect: give it a statement of its own`
	m.Match(`$*_ = $*_`, `$_ += $_`, `$_ -= $_`, `$_ *= $_`, `$_ |= $_`, `$_++`, `$_--`).
		Where((m["$$"].Node.Parent().Is(`IfStmt`) || m["$$"].Node.Parent().Is(`SwitchStmt`)) &&
			!m["$$"].Text.Matches(`^[^=]*\b(err|\w+Err) = `)).
		Report(advice)
	m.Match(
		`if $_($*_); $_ { $*_ }`, `if $_($*_); $_ { $*_ } else { $*_ }`,
		`switch $_($*_); $_ { $*_ }`, `switch $_($*_); { $*_ }`,
	).Report(advice)
}
