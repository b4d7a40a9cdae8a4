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
	source, target map[T]bool
}

func (r rights[T]) key(right T) string {
	sum := sha256.Sum256(fmt.Append(nil, right))
	return fmt.Sprintf("%s%s/%x", rightPrefix, r.kind, sum[:16])
}

// note marks the rights that both clusters have. It returns those that only the source has, and for each whether the target once had it.
func (r rights[T]) note(ctx context.Context, l *link) (missing map[T]bool, _ error) {
	err := l.state.update(ctx, func(t *table) {
		current := map[string]bool{}
		missing = map[T]bool{}
		for right := range r.source {
			key := r.key(right)
			current[key] = true
			if r.target[right] {
				t.set(key, true)
			} else {
				missing[right] = get[bool](t, key)
			}
		}
		for key := range t.values {
			if strings.HasPrefix(key, rightPrefix+r.kind) && !current[key] {
				t.set(key, nil)
			}
		}
	})
	return missing, err
}

// copy passes the missing rights to add, which returns those that the target then has. keeps I10
func (r rights[T]) copy(ctx context.Context, l *link, add func(missing []T, handedOver []string) ([]T, error)) error {
	missing, err := r.note(ctx, l)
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
	_, err = r.note(ctx, l)
	return transfer.Worse(addErr, err)
}

func (p *securityPass) copyACLs(ctx context.Context) error {
	source, target, warnings, err := p.readACLs(ctx)
	if err != nil {
		return err
	}
	p.warnings = append(p.warnings, warnings...)
	r := rights[client.ACL]{"acl", map[client.ACL]bool{}, map[client.ACL]bool{}}
	for _, rule := range target {
		r.target[rule] = true
	}
	for _, rule := range source {
		if matchesClients := acl.HostProblem(rule.Host) == ""; matchesClients {
			r.source[rule] = true
		}
	}
	return r.copy(ctx, p.link, func(rules []client.ACL, handedOver []string) (added []client.ACL, failure error) {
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

func (p *securityPass) copyUsers(ctx context.Context) error {
	if len(p.Topics) > 0 {
		return nil
	}
	apis, err := p.source.quick.AnyBroker().APIs(ctx, "apiVersions")
	if _, served := apis[kmsg.DescribeUserSCRAMCredentials]; err != nil || !served {
		return p.source.blame(err)
	}
	r := rights[transfer.Credential]{kind: "user"}
	r.source, err = p.source.quick.Users(ctx)
	if err != nil && !p.source.quire && !client.IsTransient(err) { // the list would only have served a warning
		return nil
	}
	if err != nil {
		return p.source.blame(err)
	}
	if r.target, err = p.target.quick.Users(ctx); err != nil {
		return p.target.blame(err)
	}
	return r.copy(ctx, p.link, func(missing []transfer.Credential, _ []string) ([]transfer.Credential, error) {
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
