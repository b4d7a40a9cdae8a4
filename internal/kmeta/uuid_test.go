package kmeta

import "testing"

func TestUUIDForms(t *testing.T) {
	metadata := UUID{15: 1}
	if got, want := metadata.String(), "AAAAAAAAAAAAAAAAAAAAAQ"; got != want {
		t.Errorf("id of the metadata topic = %q, want %q", got, want)
	}
	for range 1000 {
		id := RandomUUID()
		if id.String()[0] == '-' || id.IsReserved() {
			t.Fatalf("drew %v", id)
		}
		if got, err := ParseUUID(id.String()); got != id || err != nil {
			t.Fatalf("%v read as %v, %v", id, got, err)
		}
	}
	for _, bad := range []string{
		"", "ZFkOhdZhQCqCaLughEDlb", "ZFkOhdZhQCqCaLughEDlbw=", "ZFkOhdZhQCqCaLughED+bw",
		"ZFkOhdZhQCqCaLughED\nbw", "ZFkOhdZhQCqCaLughEDl\r\n",
	} {
		if id, err := ParseUUID(bad); err == nil {
			t.Errorf("%q read as %v", bad, id)
		}
	}
}
