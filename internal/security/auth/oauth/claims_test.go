package oauth

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestGroupsOfClaims(t *testing.T) {
	var tooMany []string
	for i := range auth.GroupsMax + 1 {
		tooMany = append(tooMany, fmt.Sprint(i))
	}
	for _, row := range [][3]string{
		{"", `{"groups":["a"],"":["a"]}`, "[] <nil>"},
		{"groups", `{}`, "[] <nil>"},
		{"groups", `{"groups":["b","a, c","","b"]}`, `["a, c" "b"]`},
		{"hd", `{"hd":"a b"}`, `["a b"]`},
		{"realm_access.roles", `{"realm_access":{"roles":["a"]},"roles":["b"]}`, `["a"]`},
		{"https://example.com/groups", `{"https://example.com/groups":["a"]}`, `["a"]`},
		{"resource_access.my.app.roles", `{"resource_access":{"my":{},"my.app":{"roles":["a"]}}}`, `["a"]`},
		{"realm_access", `{"realm_access":{"roles":["a"]}}`, "neither a name nor a list"},
		{"groups", `{"groups":["a",1]}`, "neither a name nor a list"},
		{"groups", `{"groups":["a\u0000admins"]}`, "NUL"},
		{"groups", `{"_claim_names":{"groups":"src1"}}`, "more groups than"},
		{"groups", `{"groups":` + string(must.Get(json.Marshal(tooMany))) + `}`, "exceed the limit"},
	} {
		var c claims
		must.Succeed(t, json.Unmarshal([]byte(row[1]), &c))
		groups, err := Naming{GroupsClaim: row[0]}.groups(c)
		if got := fmt.Sprintf("%q %v", groups.Names(), err); !strings.Contains(got, row[2]) {
			t.Errorf("%s in %.100s: got %s, want %s", row[0], row[1], got, row[2])
		}
	}
}

// keeps I5
func TestOnlyASignedTokenGivesGroups(t *testing.T) {
	key := newKey("1")
	properties := map[string]string{GroupsClaimKey: "groups", UserPrefixKey: "sso/"}
	unsigned := must.Get(NewServer(properties, map[string]string{}))
	signed := serverOf(key)
	signed.naming = (&settings{properties: properties}).naming()
	forged := must.Get((&settings{jaas: map[string]string{
		"unsecuredLoginStringClaim_sub": "ann", "unsecuredLoginListClaim_groups": ",ops",
	}}).unsecuredTokens()())
	for _, c := range []struct {
		server *Server
		token  string
		groups auth.Groups
	}{
		{signed, sign(key, "groups", []string{"ops"}), "ops"}, {unsigned, forged, ""},
		{signed, sign(key, "", 0), auth.UnknownGroups}, {signed, sign(key, "groups", []string{}), ""},
	} {
		e := c.server.Begin()
		_, _, err := e.Step([]byte("n,a=ann,\x01auth=Bearer " + c.token + "\x01groups=admins\x01\x01"))
		if p := e.Result().Principal; err != nil || p.String() != "User:sso/ann" || p.Groups != c.groups {
			t.Errorf("got %s in %q and %v, want the groups %q", p, p.Groups, err, c.groups)
		}
	}
}

// A testCluster has the local user admin.
type testCluster struct{ readsGroups bool }

func (testCluster) IsLocalUser(name, _ string) bool { return name == "admin" }
func (c testCluster) ReadsGroups() bool             { return c.readsGroups }

// keeps I6
func TestAnAccountIsALocalUserOnlyIfASettingNamesIt(t *testing.T) {
	key := newKey("1")
	for allowed, want := range map[string]bool{"": false, "User:ann;Group:admin": false, "User:ann; User:admin": true, "*": true} {
		s := serverOf(key).In(testCluster{})
		s.naming.localUsers = allowed
		expect(t, s, sign(key, "", 0), "")
		if _, admitted, err := s.Begin().Step(message(sign(key, "sub", "admin"))); admitted != want {
			t.Errorf("with %q: %v", allowed, err)
		}
	}
}

// keeps I5
func TestALoginWithoutAGroupsClaimHasUnknownGroupsIfOthersHaveOne(t *testing.T) {
	for othersHave, want := range map[bool]auth.Groups{false: "", true: auth.UnknownGroups} {
		if p := must.Get(Naming{cluster: testCluster{othersHave}}.Admit(auth.User("ann"))); p.Groups != want {
			t.Errorf("got the groups %q, want %q", p.Groups, want)
		}
	}
}
