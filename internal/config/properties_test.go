package config

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestPropertiesAsSaved(t *testing.T) {
	for text, want := range map[string]string{
		"k=a,\\\r\n  b\r\n": "a,b", "k=a,\\\r  b\r": "a,b", "====\nk=a": "a", `k=a\`: "a", `k=\uD83D\uDE00`: "😀",
		"\xef\xbb\xbfk=é": "é", "\xff\xfek\x00=\x00a\x00": "a", "# comment\\\nk=a": "a",
	} {
		if got, err := ReadProperties(strings.NewReader(text)); err != nil || got["k"] != want {
			t.Errorf("%q: %q, %v; want k=%q", text, got, err, want)
		}
	}
}

func TestPropertiesMatchJava(t *testing.T) {
	if _, err := exec.LookPath("javac"); err != nil || os.Getenv("QUIRE_TEST_LONG") == "" {
		t.Skip("needs a JDK and QUIRE_TEST_LONG=1")
	}
	pieces := []string{"a", "t", "u", "=", ":", " ", "\t", "\f", `\`, `\`, "\n", "\r", "\r\n", "#", "!", "\xe9", `\u0041`, `x\uD83D\uDE00`, "\\\r\n"}
	random := rand.New(rand.NewPCG(1, 2))
	files := make([]string, 50000)
	var input bytes.Buffer
	for i := range files {
		for range random.IntN(20) {
			files[i] += pieces[random.IntN(len(pieces))]
		}
		fmt.Fprintf(&input, "%x\n", files[i])
	}
	java := exec.Command("java", "testdata/Load.java")
	java.Stdin, java.Stderr = &input, os.Stderr
	out, err := java.Output()
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Split(string(out), "\n")
	for i, file := range files {
		var entries []string
		values, err := ReadProperties(strings.NewReader(file))
		if err != nil {
			entries = []string{"error"}
		}
		for key, value := range values {
			entries = append(entries, fmt.Sprintf("%x=%x", key, value))
		}
		slices.Sort(entries)
		if got := strings.Join(entries, " "); got != want[i] {
			t.Fatalf("%q: got %s, Java %s", file, got, want[i])
		}
	}
}

func FuzzFormatProperty(f *testing.F) {
	f.Add("#a b=c:", " \\u12\r\né😀\\")
	f.Add("", "=")
	f.Fuzz(func(t *testing.T, key, value string) {
		key, value = string([]rune(key)), string([]rune(value))
		got, err := ReadProperties(strings.NewReader(FormatProperty(key, value)))
		if err != nil || !maps.Equal(got, map[string]string{key: value}) {
			t.Errorf("%q=%q was read as %q, %v", key, value, got, err)
		}
	})
}
