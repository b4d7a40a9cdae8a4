//go:build ruleguard

// Package lintrules has the rules that golangci-lint lacks.
package lintrules

import "github.com/quasilyte/go-ruleguard/dsl"

func mixedOperators(m dsl.Matcher) {
	m.Match(`$_ && $_ || $_`, `$_ || $_ && $_`).Report(`&& meets || without parentheses: add them, or name a condition`)
}

func silencedError(m dsl.Matcher) {
	m.Match(`_ = $result`, `_, _ = $result`).
		Where(m["result"].Type.Is(`error`) || m["$$"].Text.Matches(`^_, _ = `)).
		Report(`the error is dropped: return it, log it, or fail the test`)
}

func unportableError(m dsl.Matcher) {
	m.Match(`errors.Is($_, $errno)`, `$_ == $errno`, `$_ != $errno`).
		Where(m["errno"].Text.Matches(`^syscall\.(ECONN[A-Z]+|EADDR[A-Z]+|E(NET|HOST)UNREACH|ETIMEDOUT|EPIPE|ENOSPC|EDQUOT)$`) &&
			!m.File().Name.Matches(`_(test|linux|unix|bsd)\.go$`)).
		Report(`Windows never returns $errno: use internal/base/oserror`)
}
