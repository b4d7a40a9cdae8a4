package acl

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
)

func sessionOver(t testing.TB, o Options, acls ...*metadata.ACL) Session {
	var recs []kmeta.Record
	for _, a := range acls {
		a.ID, a.ResourceType = kmeta.RandomUUID(), int8(Topic)
		recs = append(recs, a)
	}
	img, _, err := metadata.NewReplayer(metadata.Empty()).Replay(recs, 1, 1)
	if err != nil {
		t.Fatal(err)
	}
	if o.Image = func() *metadata.Image { return img }; o.Current == nil {
		o.Current = func(*metadata.Image) bool { return true }
	}
	return Session{Authorizer: New(o), Principal: auth.User("a"), Host: netip.IPv6Loopback()}
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// The index must decide as a scan of all ACLs does.
func TestDecisionsMatchAScan(t *testing.T) {
	const here = "0:0:0:0:0:0:0:1" // as Java writes it
	ops, names := []Operation{Read, Write, Describe, DescribeConfigs, AlterConfigs}, []string{"a", "ab", "abc", "b", "*"}
	principals := []string{"User:a", "User:b", "User:*", "Group:a", "Group:b", "Group:c"}
	implies := map[Operation]Operation{Read: Describe, Write: Describe, AlterConfigs: DescribeConfigs}
	tally := seeds.NewTally(t, seeds.Bounds{
		"a rule allows":             seeds.AtLeast(0.2),
		"a denial overrides a rule": seeds.AtLeast(0.02),
	})
	for seed := range uint64(1000) {
		r := rand.New(rand.NewPCG(seed, 0))
		var acls []*metadata.ACL
		for range r.IntN(10) {
			acls = append(acls, &metadata.ACL{
				ResourceName: pick(r, names...), PatternType: pick(r, literal, prefixed), Principal: pick(r, principals...),
				Host: pick(r, "*", here, "10.0.0.1", "localhost"), Operation: int8(pick(r, append(ops, kmsg.ACLOperationAll)...)), PermissionType: pick(r, allow, allow, deny),
			})
		}
		var anyAllowed, anyOverridden bool
		open := seed%2 == 0
		s, anyWrite := sessionOver(t, Options{AllowIfNoACLs: open}, acls...), false
		own := []string{"User:a", "User:*"}
		if seed%4 >= 2 {
			s.Principal.Groups, own = must.Get(auth.NewGroups("b", "c", "d")), append(own, "Group:b", "Group:c")
		}
		for _, name := range slices.Concat(names, []string{"x", "ax", "abx", "abcx", "bx", "*x"}) {
			for _, op := range ops {
				var covered, allowed, denied bool
				for _, a := range acls {
					on := a.ResourceName == name || a.PatternType == literal && a.ResourceName == "*" || a.PatternType == prefixed && strings.HasPrefix(name, a.ResourceName)
					if f := (Filter{ResourceType: Topic, ResourceName: &name, ResourcePatternType: 2, Operation: 1, PermissionType: 1}); f.Matches(a) != on {
						t.Fatalf("seed %d: a MATCH filter for %s is wrong about %+v", seed, name, a)
					}
					if covered = covered || on; on && slices.Contains(own, a.Principal) && (a.Host == "*" || a.Host == here) {
						exact := Operation(a.Operation) == op || Operation(a.Operation) == kmsg.ACLOperationAll
						denied = denied || exact && a.PermissionType == deny
						allowed = allowed || (exact || implies[Operation(a.Operation)] == op) && a.PermissionType == allow
					}
				}
				want := !denied && (allowed || open && !covered)
				if d := s.Decide(op, Topic, name); d.Allowed != want || (d.Rule != nil) != (allowed || denied) {
					t.Fatalf("seed %d: %v on %s: %v (%s)", seed, op, name, d.Allowed, d.Reason())
				}
				anyAllowed, anyOverridden = anyAllowed || allowed, anyOverridden || (allowed && denied)
				anyWrite = anyWrite || want && op == Write
			}
		}
		tally.Add(map[string]bool{"a rule allows": anyAllowed, "a denial overrides a rule": anyOverridden})
		if s.HasAny(Write, Topic) != anyWrite {
			t.Fatalf("seed %d: HasAny should be %v", seed, anyWrite)
		}
	}
}

func TestOnlySuperUsersBeforeLoading(t *testing.T) {
	loaded := false
	s := sessionOver(t, Options{SuperUsers: " User:CN=x,O=y ; User:z;", AllowIfNoACLs: true, Current: func(*metadata.Image) bool { return loaded }})
	super := s
	super.Principal = auth.User("CN=x,O=y")
	if s.Ready() || s.Has(Read, Topic, "t") || !super.Ready() || !super.Has(Read, Topic, "t") {
		t.Error("before loading, exactly the super users must be served")
	}
	if loaded = true; !s.Ready() || !s.Has(Read, Topic, "t") {
		t.Error("denied after loading")
	}
}

func TestAGroupOfSuperUsers(t *testing.T) {
	s := sessionOver(t, Options{SuperUsers: "Group:a;User:b"})
	for groups, want := range map[auth.Groups]bool{"": false, "a": true, "b": false} {
		s.Principal.Groups = groups
		if s.Has(Read, Topic, "t") != want {
			t.Errorf("the user a in the groups %q: want %v", groups, want)
		}
	}
}

// Each produce and fetch request has a decision for each topic.
func TestADecisionAllocatesNothing(t *testing.T) {
	s := sessionOver(t, Options{}, &metadata.ACL{
		ResourceName: "t", PatternType: literal, Principal: "Group:b", Host: "*", Operation: int8(Read), PermissionType: allow,
	})
	for _, groups := range []auth.Groups{"", must.Get(auth.NewGroups("a", "b", "c"))} {
		s.Principal.Groups = groups
		if n := testing.AllocsPerRun(100, func() { s.Has(Read, Topic, "t") }); n != 0 {
			t.Errorf("with the groups %q: %v allocations", groups, n)
		}
	}
}

func BenchmarkDecideAmong10000(b *testing.B) {
	var acls []*metadata.ACL
	for i := range 10000 {
		acls = append(acls, &metadata.ACL{
			ResourceName: fmt.Sprint("topic-", i), PatternType: literal + int8(i%2), Principal: "User:a", Host: "*", Operation: int8(Write), PermissionType: allow,
		})
	}
	s := sessionOver(b, Options{}, acls...)
	for b.Loop() {
		if !s.Allowed(Write, Topic, "topic-5550") {
			b.Fatal("denied")
		}
	}
}

// keeps I1
func TestUnknownGroupsGetEveryGroupsDenialsAndNoGroupsRights(t *testing.T) {
	on := func(topic, who string, permission kmsg.ACLPermissionType) *metadata.ACL {
		return &metadata.ACL{
			ResourceName: topic, PatternType: literal, Principal: who, Host: "*", Operation: int8(Read), PermissionType: int8(permission),
		}
	}
	const allowed, denied = kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny
	s := sessionOver(t, Options{SuperUsers: "Group:"},
		on("open", "User:*", allowed), on("open", "User:other", denied), on("team", "Group:ops", allowed),
		on("guarded", "User:*", allowed), on("guarded", "Group:interns", denied))
	for groups, want := range map[auth.Groups]string{"": "open guarded ", "ops": "open team guarded ", auth.UnknownGroups: "open "} {
		s.Principal.Groups = groups
		var got string
		for _, topic := range []string{"open", "team", "guarded"} {
			if s.Has(Read, Topic, topic) {
				got += topic + " "
			}
		}
		if got != want {
			t.Errorf("the groups %q may read %q, want %q", groups, got, want)
		}
	}
}
