package namerules

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/patterns"
)

// Kerberos is a value of sasl.kerberos.principal.to.local.rules.
type Kerberos struct {
	defaultRealm string
	rules        []*kerberosRule // nil stands for DEFAULT
}

type kerberosRule struct {
	components int
	format     string
	match      *patterns.Java // may be nil
	substitute *substitution  // may be nil
	count      int
	suffix     string
}

var parameter = lazy.Regexp(`\$\d*`)

// ParseKerberos reads a comma-separated list of DEFAULT and RULE:[n:format](pattern)s/from/to/g/L.
func ParseKerberos(text, defaultRealm string) (*Kerberos, error) {
	k := &Kerberos{defaultRealm: defaultRealm}
	for item := range strings.SplitSeq(text, ",") {
		rule, err := parseKerberosRule(strings.TrimSpace(item))
		if err != nil {
			return nil, fmt.Errorf("sasl.kerberos.principal.to.local.rules: invalid rule %q: %w", item, err)
		}
		k.rules = append(k.rules, rule)
	}
	return k, nil
}

func parseKerberosRule(text string) (_ *kerberosRule, err error) {
	if text == "DEFAULT" {
		return nil, nil
	}
	m := regexp.MustCompile(`^RULE:\[(\d):([^]]*)\](\([^)]*\))?(s/([^/]*)/([^/]*)/(g?))?/?([LU]?)$`).FindStringSubmatch(text)
	if m == nil {
		return nil, fmt.Errorf("expected DEFAULT or RULE:[n:format](pattern)s/from/to/")
	}
	r := &kerberosRule{components: int(m[1][0] - '0'), format: m[2], count: 1, suffix: m[8]}
	for _, p := range parameter().FindAllString(r.format, -1) {
		if n, err := strconv.Atoi(p[1:]); err != nil || n > r.components {
			return nil, fmt.Errorf("%s is not one of $0 to $%d", p, r.components)
		}
	}
	if m[7] == "g" {
		r.count = -1
	}
	if m[3] != "" {
		r.match, err = patterns.CompileJava(m[3])
	}
	if err == nil && m[4] != "" {
		r.substitute, err = newSubstitution(m[5], m[6])
	}
	return r, err
}

// Apply maps a principal by the first rule that matches it.
func (k *Kerberos) Apply(components []string, realm string) (string, error) {
	full := strings.Join(components, "/") + "@" + realm
	parts := append([]string{realm}, components...)
	if len(components) < 1 || len(components) > 2 || strings.ContainsAny(strings.Join(parts, ""), "/@") {
		return "", fmt.Errorf("malformed Kerberos name %q", full)
	}
	for _, r := range k.rules {
		user, matches, err := components[0], realm == k.defaultRealm, error(nil)
		if r != nil {
			user, matches, err = r.apply(parts)
		}
		switch {
		case err != nil:
			return "", err
		case !matches:
		case user == "" || strings.ContainsAny(user, "/@"):
			return "", fmt.Errorf("sasl.kerberos.principal.to.local.rules maps %q to %q, which is not a simple name", full, user)
		default:
			return user, nil
		}
	}
	return "", fmt.Errorf("no rule of sasl.kerberos.principal.to.local.rules applies to %q", full)
}

func (r *kerberosRule) apply(parts []string) (user string, matches bool, err error) {
	if len(parts)-1 != r.components {
		return "", false, nil
	}
	user = parameter().ReplaceAllStringFunc(r.format, func(p string) string {
		n, _ := strconv.Atoi(p[1:]) // checked by the parser
		return parts[n]
	})
	if r.match != nil {
		if matches, err := r.match.Matches(user); !matches {
			return "", false, err
		}
	}
	if r.substitute != nil {
		user, err = r.substitute.apply(user, r.count)
	}
	return changeCase(user, r.suffix), true, err
}
