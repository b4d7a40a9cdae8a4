package patterns

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/testing/must"
)

// The dialects in which a pattern occurs in a text.
const (
	none = "none"
	some = "some"
	all  = "all" // that can read it
)

var cases = []struct{ pattern, text, foundIn string }{
	{`^[\p{Alnum}\p{Punct} ]+$`, "2 + 2 costs $4", all},
	{`^[\p{Alnum}\p{Punct} ]+$`, "§", none},
	{`^[\p{L}\p{Space}]+$`, "two\nlines", all},
	{`^\p{InBasicLatin}+$`, "Main St 5", all},
	{`^\p{InBasicLatin}+$`, "Straße", none},
	{`^\p{IsAlphabetic}+$`, "राम", all},
	{`^\p{Alpha}$`, "ü", some},
	{`^\p{Script=Greek}\P{Lu}$`, "αβ", all},
	{`^\p{Extended_Pictographic}$`, "a", some}, // keeps I4
	{`(?'dotnet'a)`, "b", some},
	{`^[\p{Print}&&[^<>]]+$`, "hello", all},
	{`^[\p{Print}&&[^<>]]+$`, "<b>", none},
	{`^[[a-z][0-9]]+$`, "abc123", some},
	{`^[^]$`, "\n", all},
	{`^[]a]+$`, "a]", all},
	{`^[\w.-]+$`, "a.-", all},
	{`^(?=.*\W).{8,}$`, "passwört1", some},
	{`^\D+$`, "شارع ٣", some},
	{`^\d+$`, "٣", some},
	{`^\s$`, "\ufeff", some},
	{`\bID\b`, "用户ID号", some},
	{`\bID\b`, "IDs", none},
	{`\bü\b`, "ü", some},
	{`^a$`, "a\n", some},
	{`^a$`, "a\r\n", some},
	{`^a$`, "a\n\n", none},
	{`^a$\n`, "a\n", some},
	{`^.$`, "\r", some},
	{`^.$`, "😀", all},
	{`^[\uD83D\uDE00-\uD83D\uDE4F]\u{41}$`, "😁A", all},
	{`(?m)^b$`, "a\rb\r", some},
	{`(?i)^straße[a-c]$`, "STRAßEB", all},
	{`(?i)^ü$`, "Ü", some},
	{`(?i)^[^a]$`, "A", none},
	{`^(?i:a)b$`, "AB", none},
	{"(?x) a b # comment\n c", "abc", all},
	{`^\Qa.b\E+$`, "a.bb", all},
	{`^a{00,010}b{100}$`, "aa" + strings.Repeat("b", 100), all},
	{`^a*+a$`, "aa", none},
	{`^(?<x>a)\k<x>(b)\2$`, "aabb", all},
	{`^(?P<x>a)(?P=x)\Z`, "ab", none},
	{`^(?:(a)|b)\1$`, "b", some},
	{`^\x41\cJ\0101$`, "A\nA", some},
	{`^.{1,2000}$`, strings.Repeat("a", 2001), none},
	{`^[\p{L} ]{1,255}$`, "Jürgen M", all},
}

// keeps I1
func TestTheDialects(t *testing.T) {
	for _, c := range cases {
		p, text := new(Set).Add(c.pattern), []byte(c.text)
		inSome, inAll := must.Get(p.InSome(text, new(Clock))), must.Get(p.InAll(text, new(Clock)))
		if inSome != (c.foundIn != none) || inAll != (c.foundIn == all) {
			t.Errorf("%s in %.40q: InSome is %v and InAll %v, want %s", c.pattern, c.text, inSome, inAll, c.foundIn)
		}
	}
}

// keeps I2
func TestOrdinaryPatternsDoNotBacktrack(t *testing.T) {
	for _, source := range []string{base64, `^(a+)+$`, `(?i)^(\w+\s?)*$`, `^(?<n>\p{L}|[[a-c]&&[^b]])*?$`} {
		for _, plain := range []bool{true, false} {
			for _, d := range dialects {
				if errors.Is(read(source, d, target{plain: plain}, nil).err, errNotLinear) {
					t.Errorf("%s backtracks", source)
				}
			}
		}
	}
	text := []byte(strings.Repeat("QUJD", 100_000))
	if p := new(Set).Add(base64); !must.Get(p.InSome(text, new(Clock))) || must.Get(p.InSome(append(text, '!'), new(Clock))) {
		t.Error("the verdict on a long text is wrong")
	}
}

// keeps I3
func TestOnlyManyLongIntervalsUseUpAClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, text := new(Set).Add(`a{100}b`), []byte(strings.Repeat("a", 20_000))
		clock := Clock{allWork: workFree}
		for range timeMax / backtrackTime {
			must.Get(p.InSome(text, &clock))
			time.Sleep(time.Hour)
		}
		if _, err := p.InSome(text, &clock); !errors.Is(err, errSlow) || !strings.Contains(err.Error(), p.source) {
			t.Errorf("got %v", err)
		}
	})
}

// base64 is the pattern of zod.
const base64 = `^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$`

func TestNoLoadEndsTheMatchOfTheLargestBase64Field(t *testing.T) {
	const recordBytesMax = 16 << 20
	r := new(Set).Add(base64).reading(nil, true, new(Clock))
	if clock := (Clock{used: timeMax}); !clock.spend(recordBytesMax * r.matcher.(*linear).instructions) {
		t.Errorf("its %d instructions depend on the clock", r.matcher.(*linear).instructions)
	}
}

func TestALackOfCPUTimeDoesNotEndOrdinaryMatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, text := new(Set).Add(`^[A-Za-z0-9+/]*={0,2}$`), []byte(strings.Repeat("QUJD", 50_000))
		var clock Clock
		for range 2 * timeMax / backtrackTime {
			must.Get(p.InSome(text, &clock))
			time.Sleep(time.Second)
		}
	})
}

// keeps I3
func TestASetKeepsOnlySoManyPatterns(t *testing.T) {
	var set Set
	for i := range 2 * keptBytesMax / (instructionsMax * instructionBytes) {
		if must.Get(set.Add(fmt.Sprint(i, strings.Repeat(".{900}", 10))).InSome(nil, new(Clock))) {
			t.Error("the empty text matches")
		}
	}
	if kept := set.keptBytes.Load(); kept > keptBytesMax || kept < keptBytesMax/2 {
		t.Errorf("%d bytes are kept", kept)
	}
	for _, huge := range []string{strings.Repeat(`\p{L}`, 300), "[" + strings.Repeat(`\p{L}`, 400) + "]"} {
		if _, err := set.Add(huge).InSome([]byte("ü"), new(Clock)); !errors.Is(err, errTooLarge) {
			t.Errorf("a huge pattern gives %v", err)
		}
	}
}

func TestASetKeepsManyOrdinaryPatternsWithLargeClasses(t *testing.T) {
	for _, format := range []string{`^[\p{L} .'-]{1,20}x{0,%d}$`, `^[\w .'-]{1,20}x{0,%d}$`, `\bJ.+g\b|%d`} {
		var set Set
		for i := range 100 {
			p := set.Add(fmt.Sprintf(format, i))
			if !must.Get(p.InSome([]byte("Jürg"), new(Clock))) {
				t.Errorf("%s does not match", p)
			}
		}
		if kept := set.keptBytes.Load(); kept > keptBytesMax*3/4 {
			t.Errorf("patterns like %s take %d bytes, so further ones are compiled for each match", format, kept)
		}
	}
}

// Both engines must agree on a reading, and so must the translations for plain and for any text.
func FuzzTranslate(f *testing.F) {
	for _, c := range cases {
		f.Add(c.pattern, c.text)
	}
	f.Fuzz(func(t *testing.T, source, text string) {
		isPlain := !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
		for _, d := range dialects {
			verdicts := map[bool]target{}
			for _, to := range []target{{}, {backtracks: true}, {plain: isPlain}} {
				if r := read(source, d, to, nil); len(source) < 100 && r.err == nil {
					if found, err := r.matcher.match([]byte(strings.ToValidUTF8(text, "?")), new(Clock)); err == nil {
						verdicts[found] = to
					}
				}
			}
			if len(verdicts) > 1 {
				t.Errorf("%+v finds %#q in %q for %+v, and not for %+v", d, source, text, verdicts[true], verdicts[false])
			}
		}
	})
}
