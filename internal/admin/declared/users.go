package declared

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/security/quota"
)

func (r *reader) user(f field) {
	principal := manage.PrincipalOf(f.name)
	if err := (manage.Grant{Principal: principal, Host: anyHost}).Check(); err != nil {
		r.problemf(f, "%v", err)
		return
	}
	if f.isNull() { // often lines that have lost their indentation
		r.problemf(f, "user %s has nothing below it; to take all its rights away, write %[1]s: {}", f.name)
	}
	ref, members := Ref{Kind: UserKind, Name: principal}, r.object(f, "a user", userKeys)
	u := User{Absent: r.isAbsent(members)}
	if password := members["password"]; password.isSet() {
		u.Password = r.password(password)
		r.set.places[ref.With("password")] = r.placeOf(password)
		if !strings.HasPrefix(principal, "User:") || principal == "User:*" {
			r.problemf(password, "%s is not one user, so it cannot have a password", f.name)
		}
	}
	if mechanism := members["mechanism"]; mechanism.isSet() {
		if hash := manage.ScramHash(mechanism.value.Value); hash != nil && u.Password != nil {
			u.Mechanism = hash.Name
		} else {
			r.problemf(mechanism, "mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512, and needs a password")
		}
	}
	for _, role := range roles {
		for _, p := range r.patterns(members[role.key], role.typ, kmsg.ACLResourcePatternTypeUnknown) {
			u.ACLs = append(u.ACLs, Right{p, anyHost, false, role.operations}.acls(principal)...)
		}
	}
	for _, key := range []string{"allow", "deny"} {
		if !members[key].isSet() {
			continue
		}
		for _, item := range r.items(members[key]) {
			for _, right := range r.rights(item, principal, key == "deny") {
				u.ACLs = append(u.ACLs, right.acls(principal)...)
			}
		}
	}
	u.ACLs = manage.SortACLs(u.ACLs)
	declare(r, f, ref, r.set.Users, u)
}

var variableName = lazy.Regexp(`^[A-Za-z_][A-Za-z0-9_]*$`)

// password repeats nothing of a value that it refuses. keeps I3
func (r *reader) password(f field) *Password {
	if pair := f.value.Content; f.value.Kind == yaml.MappingNode && len(pair) == 2 {
		source, _ := findKey(passwordKeys, pair[0].Value)
		switch value := resolved(pair[1]).Value; {
		case source == "env" && variableName().MatchString(value):
			return &Password{Env: value}
		case source == "file" && value != "":
			return &Password{File: r.path(value)}
		}
	}
	r.problemf(f, "a password does not stand in the file: write password: {env: VARIABLE} or password: {file: PATH}")
	return &Password{}
}

func (r *reader) quota(f field) {
	members := r.object(f, "a quota", quotaKeys)
	q := Quota{Entity: manage.QuotaEntity{}, Limits: map[string]*float64{}}
	for typ, all := range defaultEntities {
		one, isDefault := members[typ], r.isOn(members[all])
		switch {
		case one.isSet() && isDefault:
			r.problemf(f, "a quota has either %s or %s", typ, all)
		case isDefault:
			q.Entity[typ] = nil
		case one.isSet():
			name, _ := r.text(one)
			q.Entity[typ] = &name
		}
	}
	if user := q.Entity[manage.QuotaUser]; user != nil && (*user == wildcard || strings.HasPrefix(*user, "User:")) {
		r.problemf(f, "user takes a name without User: and without wildcards; all-users: true sets the default")
	}
	texts := map[string]*string{string(quota.Produce): nil} // NewQuotaChange needs one
	_, forIP := q.Entity[manage.QuotaIP]
	for kind, name := range LimitNames {
		if !members[name].isSet() {
			continue
		}
		if forIP != (kind == quota.Connections) {
			r.problemf(members[name], "connections is only for ip and all-ips, and is their only limit")
		}
		if text, ok := r.text(members[name]); ok {
			texts[string(kind)] = &text
		}
	}
	change, err := manage.NewQuotaChange(q.Entity, texts)
	if err != nil {
		r.problemf(f, "%v", err)
		return
	}
	for key, limit := range change.Limits() {
		if limit != nil {
			q.Limits[key] = limit
		}
	}
	declare(r, f, Ref{Kind: QuotaKind, Name: q.Name()}, r.set.Quotas, q)
}
