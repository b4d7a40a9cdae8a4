package copying

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/transfer"
)

// A securityPass makes the target's ACLs and SCRAM users follow the source's. keeps I10, I17
type securityPass struct {
	*mirror.Link
	topics   []string
	warnings []string
}

func (c *Copier) CopySecurity(ctx context.Context) error {
	p := &securityPass{Link: c.Link}
	c.locked(func() { p.topics = slices.Collect(maps.Keys(c.topics)) })
	if c.NoSecurity || len(p.topics) == 0 { // once all topics are promoted, the source has no say
		return nil
	}
	err := transfer.Worse(p.copyACLs(ctx), p.copyUsers(ctx))
	c.warn("security", p.warnings...)
	return err
}

// protect gives the target the ACLs of some topics before it has their copies.
func protect(ctx context.Context, l *mirror.Link, topics []string) error {
	if l.NoSecurity || len(topics) == 0 {
		return nil
	}
	p := &securityPass{Link: l, topics: topics}
	r, _, err := readACLs(ctx, l)
	if err != nil || r.Source == nil {
		return err
	}
	v, err := r.Review(ctx, l)
	if err != nil {
		return err
	}
	rules, handedOver, err := toAdd(ctx, v, l)
	if err != nil {
		return err
	}
	return p.addACLs(ctx, r, slices.DeleteFunc(rules, func(rule client.ACL) bool { return !covers(rule.ACLPattern, topics) }), handedOver)
}

// toAdd returns the rights that the target should get, and the topics that it has taken over. keeps I10
func toAdd[T comparable](ctx context.Context, v mirror.Review[T], l *mirror.Link) (all []T, handedOver []string, _ error) {
	if len(v.Missing)+len(v.Removed) == 0 {
		return nil, nil, nil
	}
	target, err := l.Target.Survey(ctx) // after the rights, so it has each promotion that came before a removal
	if err != nil {
		return nil, nil, err
	}
	if handedOver = target.HandedOver(l.Source.ID); len(handedOver) > 0 {
		return v.Missing, handedOver, nil
	}
	return slices.Concat(v.Missing, v.Removed), nil, nil
}

// A mandate says which copied rights the mirror may change or take away.
type mandate struct {
	given  bool
	login  string       // the mirror's principal in the target
	open   []string     // the topics that applications use in the target
	copies []string     // the topics that are still copied
	acls   []client.ACL // of the target; only read while a topic is open
}

// findMandate directs further requests to the source's newest broker. It gives no mandate if the source has none of the topics, as when
// it was set up anew under its old id, nor if the target's release does not name the mirror's principal.
func (p *securityPass) findMandate(ctx context.Context) (m mandate, err error) {
	source, target, err := p.Survey(ctx)
	if err != nil {
		return m, err
	}
	if _, m.login, err = p.Target.Credentials(ctx); err != nil {
		return m, err
	}
	hasOriginal := func(name string) bool {
		copied := target.Described[name].Mirror
		return copied.State.IsCopy() && mirror.IsSourceOf(source.Topics[name], copied)
	}
	stayed := slices.DeleteFunc(source.AllNames(), func(name string) bool { return !p.FollowsTarget(source.MirrorOf(name)) })
	m.given, m.open = m.login != "" && slices.ContainsFunc(p.topics, hasOriginal), mirror.Sorted(target.HandedOver(p.Source.ID), stayed)
	m.copies = mirror.Without(p.topics, m.open)
	if len(m.open) == 0 {
		return m, nil
	}
	m.acls, err = p.Target.Quick.AnyBroker().DescribeACLs(ctx, nil)
	if errors.Is(err, kerr.SecurityDisabled) {
		return m, nil
	}
	return m, p.Target.Blame(transfer.RequestError(err, "reading the ACLs"))
}

// hasACL spares the ACLs that may serve the applications which have moved, unless they let somebody read a copy.
func (m mandate) hasACL(rule client.ACL) bool {
	ofCopies := rule.Type == kmsg.ACLResourceTypeTopic && !covers(rule.ACLPattern, m.open)
	return m.given && rule.Principal != m.login && (len(m.open) == 0 || ofCopies || m.opensCopy(rule))
}

// hasUser spares a user whom the ACLs admit to an open topic, and do not let read a copy.
func (m mandate) hasUser(c transfer.Credential) bool {
	principal := "User:" + c.User
	var hasMoved, readsCopy bool
	for _, rule := range m.acls {
		if rule.Permission == kmsg.ACLPermissionTypeAllow && (rule.Principal == principal || rule.Principal == "User:*") {
			hasMoved = hasMoved || covers(rule.ACLPattern, m.open)
			readsCopy = readsCopy || m.opensCopy(rule)
		}
	}
	return m.given && principal != m.login && (readsCopy || !hasMoved)
}

// opensCopy reports whether an ACL allows reading a topic that is still copied.
func (m mandate) opensCopy(rule client.ACL) bool {
	return isOfReading(rule) && rule.Permission == kmsg.ACLPermissionTypeAllow && covers(rule.ACLPattern, m.copies)
}

// copyACLs removes an Allow first and a Deny last, so that a pass which fails halfway admits nobody whom both states refuse.
func (p *securityPass) copyACLs(ctx context.Context) error {
	r, v, m, err := reviewTwice(ctx, p, func() (mirror.Rights[client.ACL], error) {
		r, warnings, err := readACLs(ctx, p.Link)
		p.warnings = append(p.warnings, warnings...)
		return r, err
	})
	if err != nil || r.Source == nil {
		return err
	}
	withdraw := func(permission kmsg.ACLPermissionType) error {
		rules := slices.DeleteFunc(slices.Clone(v.Withdrawn), func(rule client.ACL) bool {
			return rule.Permission != permission || !m.hasACL(rule)
		})
		return r.Take(ctx, p.Link, rules, func(rule client.ACL) error {
			err := p.Target.AnyBroker().DeleteACLs(ctx, rule.ACLPattern, []client.ACLEntry{rule.ACLEntry})
			return transfer.RequestError(err, "removing an ACL")
		})
	}
	if err := withdraw(kmsg.ACLPermissionTypeAllow); err != nil {
		return err
	}
	rules, handedOver, err := toAdd(ctx, v, p.Link)
	if err == nil {
		err = p.addACLs(ctx, r, rules, handedOver)
	}
	if err == nil {
		err = withdraw(kmsg.ACLPermissionTypeDeny)
	}
	return transfer.Worse(err, conclude(ctx, p, r))
}

// reviewTwice reviews the rights that read returns. If copies are to be changed or taken away, it finds the mandate, and reads them again
// from the brokers with the newest metadata.
func reviewTwice[T comparable](
	ctx context.Context, p *securityPass, read func() (mirror.Rights[T], error),
) (r mirror.Rights[T], v mirror.Review[T], m mandate, err error) {
	readAndReview := func() error {
		if r, err = read(); err == nil && r.Source != nil {
			v, err = r.Review(ctx, p.Link)
		}
		return err
	}
	if err := readAndReview(); err != nil || len(v.Outdated)+len(v.Withdrawn) == 0 {
		return r, v, m, err
	}
	if m, err = p.findMandate(ctx); err == nil {
		err = readAndReview()
	}
	return r, v, m, err
}

// conclude marks the rights that the pass has added, and warns of the differences that are left.
func conclude[T comparable](ctx context.Context, p *securityPass, r mirror.Rights[T]) error {
	v, err := r.Review(ctx, p.Link)
	p.warnings = append(p.warnings, v.Warnings...)
	return err
}

// addACLs leaves out those that cover a topic which is handed over, or nothing that is copied.
func (p *securityPass) addACLs(ctx context.Context, r mirror.Rights[client.ACL], rules []client.ACL, handedOver []string) (failure error) {
	copies := mirror.Without(p.topics, handedOver)
	var withheld []string
	rules = slices.DeleteFunc(rules, func(rule client.ACL) bool {
		touchesPromoted := covers(rule.ACLPattern, handedOver)
		if touchesPromoted && covers(rule.ACLPattern, copies) {
			withheld = append(withheld, rule.Principal+" on "+rule.Name)
		}
		return touchesPromoted || !concerns(p.Selector, rule.ACLPattern, copies)
	})
	p.warnings = append(p.warnings,
		mirror.Naming("These new ACLs also cover promoted topics, so add them to the target yourself if it needs them: %s.", withheld)...)
	transfer.SortDenyFirst(rules)
	for rules := range slices.Chunk(rules, transfer.ItemsPerRequest) {
		versions := map[client.ACL]string{}
		for _, rule := range rules {
			versions[rule] = mirror.ACLVersion
		}
		failure = transfer.Worse(failure, r.Give(ctx, p.Link, versions, func() error {
			return transfer.RequestError(p.Target.AnyBroker().CreateACLs(ctx, rules), "adding an ACL")
		}))
	}
	return failure
}

// covers reports whether the ACLs of a resource apply to one of some topics.
func covers(p client.ACLPattern, topics []string) bool {
	return slices.ContainsFunc(topics, p.CoversTopic)
}

// concerns reports whether the ACLs of a resource belong to what is copied.
func concerns(s mirror.Selector, p client.ACLPattern, topics []string) bool {
	prefixed := p.Pattern == kmsg.ACLResourcePatternTypePrefixed
	oneName := !prefixed && p.Name != "*"
	switch p.Type {
	case kmsg.ACLResourceTypeTopic:
		if oneName {
			return s.Topic(p.Name)
		}
		return len(s.Topics) == 0 || covers(p, topics)
	case kmsg.ACLResourceTypeGroup:
		return !oneName || s.Group(p.Name)
	case kmsg.ACLResourceTypeTransactionalId:
		return true
	}
	return len(s.Topics) == 0
}
