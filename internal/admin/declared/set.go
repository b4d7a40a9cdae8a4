package declared

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/client"
)

// A Set is what some files, or the flags of a command, declare. What it does not name is left alone.
type Set struct {
	// Settings are the dynamic broker configs of the whole cluster.
	Settings Configs
	Topics   map[string]Topic
	// Compatibility is the registry's default level, or "".
	Compatibility string
	Subjects      map[string]Subject
	Users         map[string]User // by principal
	Quotas        map[string]Quota
	Groups        map[string]Configs

	// Partial is for a command that changes one thing. A topic, subject, user, quota or group then keeps what the Set does not list.
	Partial bool

	places map[Ref]Place
}

// NewSet returns a Set that declares nothing.
func NewSet() *Set {
	return &Set{
		Settings: Configs{}, Topics: map[string]Topic{}, Subjects: map[string]Subject{}, Users: map[string]User{},
		Quotas: map[string]Quota{}, Groups: map[string]Configs{}, places: map[Ref]Place{},
	}
}

// NewPartial returns a Partial set that declares nothing.
func NewPartial() *Set {
	s := NewSet()
	s.Partial = true
	return s
}

// Configs have their values as a broker describes them. nil means that the default applies.
type Configs map[string]*string

// A Topic leaves a number that is 0 to the cluster.
type Topic struct {
	Partitions int32
	Replicas   int16
	Configs    Configs
	Absent     bool
}

// A Subject has the last of its Versions as its latest. Its Compatibility is "" if the registry's default applies.
type Subject struct {
	Compatibility string
	Versions      []Schema
	Absent        bool
}

// A Schema is a version of a subject.
type Schema struct {
	Type       sr.SchemaType
	Text       string
	References []Reference
}

// A Reference resolves an import or a type. Version counts from 1 among the Versions of a declared subject, and is the registry's number
// for any other subject. 0 means the latest.
type Reference struct {
	Name, Subject string
	Version       int
}

// A User is a principal with its ACLs. It has a Password only if it logs in with SCRAM.
type User struct {
	Password *Password
	// Mechanism is the only one that the user needs a credential for, or "" for all.
	Mechanism string
	ACLs      []client.ACL
	// Withdrawn is for a Partial set, which cannot remove an ACL by leaving it out.
	Withdrawn []client.ACL
	Absent    bool
}

// A Password has one of its fields set. A file can set only the first two.
type Password struct {
	Env, File, Text string
	// IsNew is for the plan of a command that has not asked for the password yet.
	IsNew bool
}

// Source names where the password comes from.
func (p Password) Source() string {
	if p.Env != "" {
		return "the variable " + p.Env
	}
	return "the file " + p.File
}

// IsBlank reports whether the variable or the file exists without a password, as when a CI system does not know a secret.
func (p Password) IsBlank() bool {
	_, isSet := os.LookupEnv(p.Env)
	_, noFile := os.Stat(p.File)
	text, err := p.Read()
	return (isSet || noFile == nil) && text == "" && err == nil
}

// Read returns "" if the variable is empty or the file does not exist, as in a CI job without secrets. keeps I3
func (p Password) Read() (string, error) {
	text := p.Text
	switch {
	case p.Env != "":
		text = os.Getenv(p.Env)
	case p.File != "":
		raw, err := textfile.Read(p.File)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
		text = string(raw)
	}
	if text = strings.Trim(text, "\r\n"); strings.ContainsAny(text, "\r\n") {
		return "", fmt.Errorf("the password in %s has several lines", p.Source())
	}
	return text, nil
}

// A Quota has its limits by Kafka's keys. nil means no limit.
type Quota struct {
	Entity manage.QuotaEntity
	Limits map[string]*float64
}

// Name is the key of a quota in a Set, such as "user shop, all clients".
func (q Quota) Name() string {
	text := q.Entity.String()
	if strings.HasPrefix(text, "IP") {
		return text
	}
	return strings.ToLower(text[:1]) + text[1:]
}

// A Kind is a kind of thing that a Set declares.
type Kind string

// The kinds. A cluster has one ClusterKind and one RegistryKind, which have no name.
const (
	ClusterKind  Kind = "cluster"
	TopicKind    Kind = "topic"
	RegistryKind Kind = "registry"
	SubjectKind  Kind = "subject"
	UserKind     Kind = "user"
	QuotaKind    Kind = "quota"
	GroupKind    Kind = "group"
)

// A Ref names a declared thing or, with Key, one of its values.
type Ref struct {
	Kind      Kind
	Name, Key string
}

// With returns the Ref of one of the thing's values.
func (r Ref) With(key string) Ref { return Ref{r.Kind, r.Name, key} }

// String names the thing, as in "topic orders".
func (r Ref) String() string {
	switch r.Kind {
	case ClusterKind, RegistryKind:
		return "the " + string(r.Kind)
	case QuotaKind:
		return "the quota of " + r.Name
	case UserKind:
		return "user " + UserName(r.Name)
	}
	return string(r.Kind) + " " + r.Name
}

// UserName is the shortest spelling of a principal, and the inverse of manage.PrincipalOf.
func UserName(principal string) string {
	if name, isUser := strings.CutPrefix(principal, "User:"); isUser && !strings.Contains(name, ":") {
		return name
	}
	return principal
}

// A Place is a line of a file.
type Place struct {
	File string
	Line int
}

func (p Place) String() string { return fmt.Sprintf("%s:%d", p.File, p.Line) }

// Problem begins an error with the place of a value, or else with that of its thing, if a file has declared either.
func (s *Set) Problem(of Ref, err error) error {
	for _, ref := range []Ref{of, of.With("")} {
		if place, found := s.places[ref]; found {
			return fmt.Errorf("%v: %v: %w", place, of, err)
		}
	}
	return fmt.Errorf("%v: %w", of, err)
}

// problemsMax bounds the problems in one error.
const problemsMax = 50

// Join is errors.Join of the first problems.
func Join(problems []error) error {
	if more := len(problems) - problemsMax; more > 0 {
		return errors.Join(errors.Join(problems[:problemsMax]...), fmt.Errorf("and %d more problems", more))
	}
	return errors.Join(problems...)
}
