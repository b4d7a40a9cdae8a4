package manage

import "testing"

func TestTurningRemoteStorageOffCanDelete(t *testing.T) {
	const key = "remote.storage.enable"
	on, off := &Setting{Value: "true", Own: true}, &Setting{Value: "false"}
	if !CanDelete(key, on, new("false")) || !CanDelete(key, on, nil) || CanDelete(key, on, new("TRUE")) || CanDelete(key, off, new("true")) || CanDelete(key, off, nil) {
		t.Error("only turning it off deletes the remote segments")
	}
}
