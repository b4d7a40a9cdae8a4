package mirror

import (
	"context"
	"errors"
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

// copySecurity adds the ACLs and SCRAM users that the target lacks. It changes and removes none.
func (c *copier) copySecurity(ctx context.Context) error {
	var topics []string
	c.locked(func() { topics = slices.Collect(maps.Keys(c.topics)) })
	if c.NoSecurity || len(topics) == 0 { // once all topics are promoted, the source has no say
		return nil
	}
	rules, warnings, err := c.missingACLs(ctx, topics)
	if err != nil {
		return err
	}
	users, err := c.copyUsers(ctx)
	if len(users) > 0 {
		warnings = append(warnings, "The source does not give out SCRAM credentials. "+
			"Create these users in the target with quire user create: "+units.Some(users)+".")
	}
	c.warn("security", warnings...)
	for rules := range slices.Chunk(rules, transfer.ItemsPerRequest) {
		refusal := transfer.RequestError(c.target.AnyBroker().CreateACLs(ctx, rules), "adding an ACL")
		err = transfer.Worse(err, c.target.blame(refusal))
	}
	return err
}

func (l *link) missingACLs(ctx context.Context, topics []string) (missing []client.ACL, warnings []string, _ error) {
	present, err := l.target.quick.AnyBroker().DescribeACLs(ctx, nil)
	authorizes := !errors.Is(err, kerr.SecurityDisabled)
	if err != nil && authorizes {
		return nil, nil, l.target.blame(transfer.RequestError(err, "reading the ACLs"))
	}
	rules, err := l.source.quick.AnyBroker().DescribeACLs(ctx, nil)
	switch {
	case errors.Is(err, kerr.SecurityDisabled):
		return nil, nil, nil
	case !authorizes && (len(rules) > 0 || errors.Is(err, kerr.ClusterAuthorizationFailed)):
		return nil, []string{"The source's ACLs are not copied: the target has no authorizer, so it allows everything."}, nil
	case err != nil:
		const what = "reading the ACLs, which needs Describe on the cluster (--no-security leaves them out)"
		return nil, nil, l.source.blame(transfer.RequestError(err, what))
	}
	has := map[client.ACL]bool{}
	for _, rule := range present {
		has[rule] = true
	}
	return slices.DeleteFunc(rules, func(rule client.ACL) bool {
		matchesNoClient := acl.HostProblem(rule.Host) != ""
		return has[rule] || matchesNoClient || !l.concerns(rule.ACLPattern, topics)
	}), nil, nil
}

// concerns reports whether the ACLs of a resource belong to what is copied.
func (s selector) concerns(p client.ACLPattern, topics []string) bool {
	prefixed := p.Pattern == kmsg.ACLResourcePatternTypePrefixed
	oneName := !prefixed && p.Name != "*"
	switch p.Type {
	case kmsg.ACLResourceTypeTopic:
		covers := func(topic string) bool { return !prefixed || strings.HasPrefix(topic, p.Name) }
		if oneName {
			return s.topic(p.Name)
		}
		return len(s.Topics) == 0 || slices.ContainsFunc(topics, covers)
	case kmsg.ACLResourceTypeGroup:
		return !oneName || s.group(p.Name)
	case kmsg.ACLResourceTypeTransactionalId:
		return true
	}
	return len(s.Topics) == 0
}

// copyUsers returns the names of the users that it cannot copy.
func (l *link) copyUsers(ctx context.Context) (left []string, _ error) {
	if len(l.Topics) > 0 {
		return nil, nil
	}
	apis, err := l.source.quick.AnyBroker().APIs(ctx, "apiVersions")
	if _, served := apis[kmsg.DescribeUserSCRAMCredentials]; err != nil || !served {
		return nil, l.source.blame(err)
	}
	missing, err := l.source.quick.Users(ctx)
	if err != nil && !l.source.quire && !client.IsTransient(err) { // the list would only have served a warning
		return nil, nil
	}
	if err != nil || len(missing) == 0 {
		return nil, l.source.blame(err)
	}
	present, err := l.target.quick.Users(ctx)
	maps.DeleteFunc(missing, func(c transfer.Credential, _ bool) bool { return present[c] })
	if err != nil || len(missing) == 0 {
		return nil, l.target.blame(err)
	}
	if !l.source.quire {
		for c := range missing {
			left = append(left, c.User)
		}
		slices.Sort(left)
		return slices.Compact(left), nil
	}
	resp, err := l.source.quick.AskPrivate(ctx, transfer.AnyAddress, private.BackupRequest{Op: private.BackupUsers})
	if err != nil {
		return nil, l.source.blame(err)
	}
	users := slices.DeleteFunc(resp.Users, func(u private.ScramCredential) bool {
		return !missing[transfer.Credential{User: u.User, Mechanism: u.Mechanism}]
	})
	return nil, l.target.blame(l.target.AddUsers(ctx, users))
}
