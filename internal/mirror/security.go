package mirror

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/transfer"
)

// A securityPass adds the ACLs and SCRAM users that the target lacks. It changes and removes none.
type securityPass struct {
	*link
	topics   []string
	warnings []string
}

func (c *copier) copySecurity(ctx context.Context) error {
	p := &securityPass{link: c.link}
	c.locked(func() { p.topics = slices.Collect(maps.Keys(c.topics)) })
	if c.NoSecurity || len(p.topics) == 0 { // once all topics are promoted, the source has no say
		return nil
	}
	err := transfer.Worse(p.copyACLs(ctx), p.copyUsers(ctx))
	c.warn("security", p.warnings...)
	return err
}

// rights are the ACLs or the users of both clusters.
type rights[T comparable] struct {
	kind           string
	describe       func(T) string
	source, target map[T]bool
}

// id follows the prefix in the keys of a right's marks.
func (r rights[T]) id(right T) string {
	sum := sha256.Sum256(fmt.Append(nil, right))
	return fmt.Sprintf("%s/%x", r.kind, sum[:16])
}

// note marks the rights that both clusters have. It returns those that only the source has and that are not withheld, and for each
// whether the target once had it. The warnings name those that one cluster has removed.
func (r rights[T]) note(ctx context.Context, l *link) (missing map[T]bool, warnings []string, _ error) {
	err := l.state.update(ctx, func(t *table) {
		current := map[string]bool{}
		missing = map[T]bool{}
		var outdated, declined []string
		for right := range r.source {
			key, withheld := rightPrefix+r.id(right), withheldPrefix+r.id(right)
			current[key] = true
			switch {
			case r.target[right]:
				t.set(key, true)
			case get[bool](t, withheld):
				current[withheld], declined = true, append(declined, r.describe(right))
			default:
				missing[right] = get[bool](t, key)
			}
		}
		for right := range r.target {
			if key := rightPrefix + r.id(right); !r.source[right] && get[bool](t, key) {
				current[key], outdated = true, append(outdated, r.describe(right))
			}
		}
		for key := range t.values {
			isMark := strings.HasPrefix(key, rightPrefix+r.kind) || strings.HasPrefix(key, withheldPrefix+r.kind)
			if isMark && !current[key] {
				t.set(key, nil)
			}
		}
		warnings = slices.Concat(naming("The source has removed these, so remove them in the target too: %s.", outdated),
			naming("The target had removed these before the reversal. Remove them at the source, or add them to the target: %s.", declined))
	})
	return missing, warnings, err
}

// copy passes the missing rights to add, which returns those that the target then has. keeps I10
func (r rights[T]) copy(ctx context.Context, p *securityPass, add func(missing []T, handedOver []string) ([]T, error)) error {
	l := p.link
	missing, warnings, err := r.note(ctx, l)
	p.warnings = append(p.warnings, warnings...)
	if err != nil || len(missing) == 0 {
		return err
	}
	target, err := l.target.survey(ctx) // after the rights, so it has each promotion that came before a removal
	if err != nil {
		return err
	}
	handedOver := target.handedOver(l.source.id)
	maps.DeleteFunc(missing, func(_ T, removed bool) bool { return removed && len(handedOver) > 0 })
	if len(missing) == 0 {
		return nil
	}
	added, addErr := add(slices.Collect(maps.Keys(missing)), handedOver)
	for _, right := range added {
		r.target[right] = true
	}
	_, _, err = r.note(ctx, l)
	return transfer.Worse(addErr, err)
}

func describeACL(rule client.ACL) string {
	return fmt.Sprintf("the ACL of %s on %s %s", rule.Principal, strings.ToLower(rule.Type.String()), rule.Name)
}

func (l *link) acls(ctx context.Context) (r rights[client.ACL], warnings []string, _ error) {
	source, target, warnings, err := l.readACLs(ctx)
	r = rights[client.ACL]{"acl", describeACL, map[client.ACL]bool{}, map[client.ACL]bool{}}
	for _, rule := range target {
		r.target[rule] = true
	}
	for _, rule := range source {
		if matchesClients := acl.HostProblem(rule.Host) == ""; matchesClients {
			r.source[rule] = true
		}
	}
	return r, warnings, err
}

func (p *securityPass) copyACLs(ctx context.Context) error {
	r, warnings, err := p.acls(ctx)
	if err != nil {
		return err
	}
	p.warnings = append(p.warnings, warnings...)
	return r.copy(ctx, p, func(rules []client.ACL, handedOver []string) (added []client.ACL, failure error) {
		copies := without(p.topics, handedOver)
		var withheld []string
		rules = slices.DeleteFunc(rules, func(rule client.ACL) bool {
			touchesPromoted := covers(rule.ACLPattern, handedOver)
			if touchesPromoted && covers(rule.ACLPattern, copies) {
				withheld = append(withheld, rule.Principal+" on "+rule.Name)
			}
			return touchesPromoted || !p.concerns(rule.ACLPattern, copies)
		})
		if len(withheld) > 0 {
			p.warnings = append(p.warnings, "These new ACLs also cover promoted topics, "+
				"so add them to the target yourself if it needs them: "+units.Some(sorted(withheld))+".")
		}
		for rules := range slices.Chunk(rules, transfer.ItemsPerRequest) {
			err := transfer.RequestError(p.target.AnyBroker().CreateACLs(ctx, rules), "adding an ACL")
			if err == nil {
				added = append(added, rules...)
			}
			failure = transfer.Worse(failure, p.target.blame(err))
		}
		return added, failure
	})
}

// readACLs returns none if either cluster has no authorizer.
func (l *link) readACLs(ctx context.Context) (source, target []client.ACL, warnings []string, _ error) {
	target, err := l.target.quick.AnyBroker().DescribeACLs(ctx, nil)
	authorizes := !errors.Is(err, kerr.SecurityDisabled)
	if err != nil && authorizes {
		return nil, nil, nil, l.target.blame(transfer.RequestError(err, "reading the ACLs"))
	}
	source, err = l.source.quick.AnyBroker().DescribeACLs(ctx, nil)
	switch {
	case errors.Is(err, kerr.SecurityDisabled):
		return nil, nil, nil, nil
	case !authorizes && (len(source) > 0 || errors.Is(err, kerr.ClusterAuthorizationFailed)):
		return nil, nil, []string{"The source's ACLs are not copied: the target has no authorizer, so it allows everything."}, nil
	}
	const what = "reading the ACLs, which needs Describe on the cluster (--no-security leaves them out)"
	return source, target, nil, l.source.blame(transfer.RequestError(err, what))
}

// covers reports whether the ACLs of a resource apply to one of some topics.
func covers(p client.ACLPattern, topics []string) bool {
	return p.Type == kmsg.ACLResourceTypeTopic && slices.ContainsFunc(topics, func(topic string) bool {
		if p.Pattern == kmsg.ACLResourcePatternTypePrefixed {
			return strings.HasPrefix(topic, p.Name)
		}
		return p.Name == topic || p.Name == "*"
	})
}

// concerns reports whether the ACLs of a resource belong to what is copied.
func (s selector) concerns(p client.ACLPattern, topics []string) bool {
	prefixed := p.Pattern == kmsg.ACLResourcePatternTypePrefixed
	oneName := !prefixed && p.Name != "*"
	switch p.Type {
	case kmsg.ACLResourceTypeTopic:
		if oneName {
			return s.topic(p.Name)
		}
		return len(s.Topics) == 0 || covers(p, topics)
	case kmsg.ACLResourceTypeGroup:
		return !oneName || s.group(p.Name)
	case kmsg.ACLResourceTypeTransactionalId:
		return true
	}
	return len(s.Topics) == 0
}

// users returns nil maps if the users are not copied, or the source does not list them.
func (l *link) users(ctx context.Context) (r rights[transfer.Credential], _ error) {
	r = rights[transfer.Credential]{kind: "user", describe: func(c transfer.Credential) string { return "user " + c.User }}
	if len(l.Topics) > 0 {
		return r, nil
	}
	apis, err := l.source.quick.AnyBroker().APIs(ctx, "apiVersions")
	if _, served := apis[kmsg.DescribeUserSCRAMCredentials]; err != nil || !served {
		return r, l.source.blame(err)
	}
	source, err := l.source.quick.Users(ctx)
	if err != nil && !l.source.quire && !client.IsTransient(err) { // the list would only have served a warning
		return r, nil
	}
	if err != nil {
		return r, l.source.blame(err)
	}
	r.source = source
	r.target, err = l.target.quick.Users(ctx)
	return r, l.target.blame(err)
}

func (p *securityPass) copyUsers(ctx context.Context) error {
	r, err := p.users(ctx)
	if err != nil || r.source == nil {
		return err
	}
	return r.copy(ctx, p, func(missing []transfer.Credential, _ []string) ([]transfer.Credential, error) {
		return p.addUsers(ctx, missing)
	})
}

func (p *securityPass) addUsers(ctx context.Context, missing []transfer.Credential) (added []transfer.Credential, _ error) {
	if !p.source.quire {
		var names []string
		for _, c := range missing {
			names = append(names, c.User)
		}
		p.warnings = append(p.warnings, "The source does not give out SCRAM credentials. "+
			"Create these users in the target with quire user create: "+units.Some(sorted(names))+".")
		return nil, nil
	}
	resp, err := p.source.quick.AskPrivate(ctx, transfer.AnyAddress, private.BackupRequest{Op: private.BackupUsers})
	if err != nil {
		return nil, p.source.blame(err)
	}
	for _, u := range resp.Users {
		if c := (transfer.Credential{User: u.User, Mechanism: u.Mechanism}); slices.Contains(missing, c) {
			if err := p.target.AddUsers(ctx, []private.ScramCredential{u}); err != nil {
				return added, p.target.blame(err)
			}
			added = append(added, c)
		}
	}
	return added, nil
}
