package private

import (
	"bytes"
	"testing"
)

func FuzzBackupRequest(f *testing.F) {
	sample, err := (&BackupRequest{Op: BackupWrite, Writes: []RestoreWrite{{Size: 2}, {Seal: true}, {Size: 1}}}).Encode([]byte("ab"), nil, []byte("c"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(sample.AppendTo(nil))
	f.Fuzz(func(t *testing.T, body []byte) {
		var r, again BackupRequest
		batches, err := r.Decode(body)
		if err != nil {
			return
		}
		encoded, err := r.Encode(batches...)
		if err != nil {
			t.Fatal(err)
		}
		got, err := again.Decode(encoded.AppendTo(nil))
		if err != nil || len(got) != len(r.Writes) || !bytes.Equal(bytes.Join(got, []byte{0}), bytes.Join(batches, []byte{0})) {
			t.Fatalf("%q became %q: %v", batches, got, err)
		}
	})
}
