package textfile

import "testing"

func TestDecode(t *testing.T) {
	for _, raw := range []string{"aé", "\xef\xbb\xbfaé", "\xff\xfea\x00\xe9\x00", "\xfe\xff\x00a\x00\xe9", "a\x00\xe9\x00", "\x00a\x00\xe9"} {
		if got, unicode, err := Decode([]byte(raw)); string(got) != "aé" || unicode != (raw != "aé") || err != nil {
			t.Errorf("Decode(%q) = %q, %v, %v", raw, got, unicode, err)
		}
	}
	for _, raw := range []string{"\xff\xfea", "\xff\xfe\x00\x00a\x00\x00\x00"} {
		if _, _, err := Decode([]byte(raw)); err == nil {
			t.Errorf("Decode(%q) succeeded", raw)
		}
	}
}
