package objectstore

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
)

// refusingCRC returns a store that answers an upload with a CRC-32C by an error, and demands Content-MD5 of the others.
func refusingCRC(t *testing.T, m *mockS3, status int, code string, content []byte) (_ Store, refused *atomic.Int32) {
	refused, digest := &atomic.Int32{}, md5.Sum(content)
	return serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Amz-Checksum-Crc32c") != "" {
			refused.Add(1)
			w.WriteHeader(status)
			fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
			return
		}
		if got := r.Header.Get("Content-MD5"); r.Method == http.MethodPut && got != base64.StdEncoding.EncodeToString(digest[:]) {
			t.Errorf("Content-MD5 is %q", got)
		}
		m.ServeHTTP(w, r)
	})), refused
}

// keeps I1
func TestPutFallsBackToContentMD5(t *testing.T) {
	content := []byte("content")
	for _, c := range []struct {
		store    *mockS3
		status   int
		code     string
		succeeds bool
	}{
		{&mockS3{etags: true}, http.StatusNotImplemented, "NotImplemented", true},
		{&mockS3{}, http.StatusBadRequest, "InvalidArgument", true},
		{&mockS3{etags: true, corrupts: true}, http.StatusBadRequest, "InvalidRequest", false},
		{&mockS3{}, http.StatusBadRequest, "BadDigest", false},
		{&mockS3{}, http.StatusBadRequest, "KMS.ThrottlingException", false},
		{&mockS3{}, http.StatusForbidden, "AccessDenied", false},
	} {
		s, refused := refusingCRC(t, c.store, c.status, c.code, content)
		for _, key := range []string{"a", "b"} {
			if err := PutBytes(t.Context(), s, key, content); (err == nil) != c.succeeds {
				t.Errorf("%s: %v", c.code, err)
			}
		}
		if remembered := refused.Load() == 1; remembered != c.succeeds {
			t.Errorf("%s: %d uploads had a CRC-32C", c.code, refused.Load())
		}
	}
}

func TestGoogleAndR2GetContentMD5AtOnce(t *testing.T) {
	for host, want := range map[string]uploadCheck{
		"storage.googleapis.com": needsMD5, "1a.eu.r2.cloudflarestorage.com": needsMD5, "s3.amazonaws.com": offerCRC,
	} {
		if got := firstUploadCheck(host); got != want {
			t.Errorf("%s: got %d, want %d", host, got, want)
		}
	}
}
