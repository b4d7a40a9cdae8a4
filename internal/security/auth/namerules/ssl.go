package namerules

import (
	"fmt"
	"regexp"
	"strings"
)

// SSL is a value of ssl.principal.mapping.rules.
type SSL []sslRule

type sslRule struct {
	substitute *substitution // nil: DEFAULT
	suffix     string
}

// ParseSSL reads a comma-separated list of DEFAULT and RULE:pattern/replacement/[LU].
func ParseSSL(text string) (rules SSL, err error) {
	const field = `((?:[^/\\]|\\.)*)/`
	syntax := regexp.MustCompile(`^(?:DEFAULT|RULE:` + field + field + `([LU]?))\s*(?:,|$)`)
	for {
		if text = strings.TrimLeft(text, ", \t\r\n"); text == "" {
			return rules, nil
		}
		m := syntax.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("expected DEFAULT or RULE:pattern/replacement/[LU] at %q", text)
		}
		rule := sslRule{suffix: m[3]}
		if strings.HasPrefix(text, "RULE:") {
			if rule.substitute, err = newSubstitution(m[1], m[2]); err != nil {
				return nil, err
			}
		}
		rules, text = append(rules, rule), text[len(m[0]):]
	}
}

// Apply maps a distinguished name by the first rule that matches it.
func (rules SSL) Apply(name string) (string, error) {
	for _, r := range rules {
		if r.substitute == nil {
			return name, nil
		}
		if matches, err := r.substitute.pattern.Matches(name); err != nil {
			return "", err
		} else if matches {
			user, err := r.substitute.apply(name, -1)
			return changeCase(user, r.suffix), err
		}
	}
	return "", fmt.Errorf("no rule of ssl.principal.mapping.rules applies to %q", name)
}
