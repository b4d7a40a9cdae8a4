package namerules

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"strings"
	"testing"
)

func TestSSL(t *testing.T) {
	for rules, want := range map[string]string{
		`DEFAULT`: "CN=Ann,OU=Ops",
		`RULE:CN=Ann/x/, RULE:^CN=(.*?),OU=(.*)$/$1@$2/L`: "ann@ops",
		`RULE:CN=(?<n>\w+),OU=(.*)/$2\/${n}$12$7/U`:       "OPS/ANNANN2$7",
		`RULE:CN=(?!Ann)(.*)/$1/,RULE:^.*$/other/`:        "other",
		`RULE:.*/x/`:      "xx", // Java also replaces the empty match at the end
		`RULE:CN=Bob/b/,`: "",

		`RULE:^CN=(\p{Alnum}+).*$/$1/`:   "Ann",
		`RULE:^CN=([A-z&&[^n]]+).*/$1/`:  "A",
		`RULE:^CN=\QAnn,\E(\w++).*/$1/`:  "OU",
		`RULE:^CN=.+/maß/U`:              "MASS",
		`RULE:^CN=.+/İ/L`:                "i\u0307",
		`RULE:(?U)^CN=(\w+?).*$/$1/`:     "A",
		`RULE:(?iU:cn=(\w+)).*$/$1/`:     "Ann",
		`RULE:^CN=(\w+),O[(?U)]=.*$/$1/`: "Ann",
	} {
		r, err := ParseSSL(rules)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := r.Apply("CN=Ann,OU=Ops"); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, %v; want %q", rules, got, err, want)
		}
	}
	for _, rules := range []string{"default", "RULE:a/b", "RULE:(/b/", "RULE:a/b/X", `RULE:\p{InOgham}/b/`} {
		if _, err := ParseSSL(rules); err == nil {
			t.Errorf("%s was accepted", rules)
		}
	}
}

func TestKerberos(t *testing.T) {
	k, err := ParseKerberos(`RULE:[1:$1@$0](.*@AD)s/@.*///L, RULE:[2:$2](a.*)s/a/b/g,RULE:[2:$2](c.*)s/c/d/,RULE:[1:$1@$0](.*@RAW),DEFAULT`, "HOME")
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"Ann@AD": "ann", "x/aa@Y": "bb", "x/cc@Y": "dc", "kafka/host@HOME": "kafka", "ann@OTHER": "", "ann@RAW": "", "a/b/c@HOME": ""} {
		components, realm, _ := strings.Cut(name, "@")
		if got, err := k.Apply(strings.Split(components, "/"), realm); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, %v; want %q", name, got, err, want)
		}
	}
}

func sampleName(t testing.TB) []byte {
	attr := func(n int, value any) pkix.AttributeTypeAndValue {
		return pkix.AttributeTypeAndValue{Type: asn1.ObjectIdentifier{2, 5, 4, n}, Value: value}
	}
	der, err := asn1.Marshal(pkix.RDNSequence{
		{attr(3, " é,O=x\x00 ")}, {attr(5, "1")}, {attr(10, "a"), attr(11, "b")}, {attr(7, asn1.RawValue{Tag: asn1.TagBMPString, Bytes: []byte{0, 0xe9}})},
	})
	if err != nil {
		t.Fatal(err)
	}
	return der
}

func TestDistinguishedName(t *testing.T) {
	const want = `L=é,O=a+OU=b,2.5.4.5=#130131,CN=\ é\,O\=x\00\ `
	if got, err := DistinguishedName(sampleName(t)); got != want {
		t.Errorf("%s, %v; want %s", got, err, want)
	}
}

func FuzzDistinguishedName(f *testing.F) {
	f.Add(sampleName(f))
	f.Fuzz(func(t *testing.T, der []byte) {
		if name, _ := DistinguishedName(der); strings.Contains(name, "\x00") {
			t.Errorf("%q", name)
		}
	})
}

func FuzzRules(f *testing.F) {
	f.Add(`RULE:(?<n>.)(.*)/$1${n}\//L,DEFAULT`)
	f.Add(`RULE:[2:$1@$0](.*)s/(@).*/$1/g/U,DEFAULT`)
	f.Fuzz(func(t *testing.T, text string) {
		if rules, err := ParseSSL("DEFAULT," + text); err == nil {
			rules[1:].Apply("C=a")
			if user, _ := rules.Apply("C=a"); user != "C=a" {
				t.Errorf("a later rule gave %q", user)
			}
		}
		if rules, err := ParseKerberos(text, "R"); err == nil {
			if user, err := rules.Apply([]string{"a", "b"}, "R"); err == nil && (user == "" || strings.ContainsAny(user, "/@")) {
				t.Errorf("user %q", user)
			}
		}
	})
}
