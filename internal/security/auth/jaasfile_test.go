package auth

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
)

const sampleJAASFile = "// users\r\nKafkaServer {\r\n" + scramModule + " required;\r\n" + plainModule + ` required user_a="${pw}";
};
inner.KafkaServer { ` + plainModule + ` required user_a="q\"\\{"; };`

func TestJAASFile(t *testing.T) {
	file, err := parseJAASFile(sampleJAASFile, map[string]string{"pw": "secret"})
	if err != nil {
		t.Fatal(err)
	}
	for listener, want := range map[string]string{"OUTER": "secret", "INNER": `q"\{`} {
		text, _ := file.ServerConfig(listener, "PLAIN")
		if users, err := PlainUsers(text); err != nil || len(users) != 1 || users["a"] != want {
			t.Errorf("%s: %q, %v", listener, users, err)
		}
	}
	for _, text := range []string{sampleJAASFile, "A { m required };", "A { m required; }", "A {"} {
		if _, err := parseJAASFile(text, nil); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestAJAASFileMayUseThePropertiesOfEveryJVM(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	text := `KafkaServer { m required file="${user.dir}${/}a"; }; Client { m required file="${java.vendor}"; };`
	if err := os.WriteFile("jaas.conf", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := LoadJAASFile("-Djava.security.auth.login.config=jaas.conf")
	if err != nil || file["KafkaServer"][0].Options["file"] != filepath.Join(dir, "a") {
		t.Errorf("%v, %v", file, err)
	}
}

func FuzzJAASFile(f *testing.F) {
	f.Add(sampleJAASFile)
	f.Fuzz(func(t *testing.T, text string) {
		file, _ := parseJAASFile(text, map[string]string{"pw": "x"})
		for _, modules := range file {
			for _, m := range modules {
				if again, err := ParseJAAS(m.config()); err != nil || !maps.Equal(again.Options, m.Options) {
					t.Fatalf("%q reads back as %q, %v", m.Options, again.Options, err)
				}
			}
		}
	})
}
