package objectstore

import (
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

// A versionedMock has a current version of "live", and old ones of "live", "deleted" and "needed".
type versionedMock struct {
	mu                sync.Mutex
	versioned, denies bool
	requests          []string
}

func (m *versionedMock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	query := r.URL.Query()
	switch {
	case query.Has("versions"):
		m.requests = append(m.requests, "list")
		fmt.Fprintf(w, `<ListVersionsResult>
			<Version><Key>%[1]slive</Key><VersionId>2</VersionId><IsLatest>true</IsLatest></Version>
			<Version><Key>%[1]slive</Key><VersionId>1</VersionId></Version>
			<DeleteMarker><Key>%[1]sdeleted</Key><VersionId>4</VersionId><IsLatest>true</IsLatest></DeleteMarker>
			<Version><Key>%[1]sdeleted</Key><VersionId>3</VersionId></Version>
			<Version><Key>%[1]sneeded</Key><VersionId>5</VersionId></Version>
			</ListVersionsResult>`, query.Get("prefix"))
	case query.Has("versionId") && m.denies:
		w.WriteHeader(http.StatusForbidden)
	case query.Has("versionId"):
		m.requests = append(m.requests, path.Base(r.URL.Path)+" "+query.Get("versionId"))
		w.WriteHeader(http.StatusNoContent)
	default:
		w.Header().Set("x-amz-delete-marker", fmt.Sprint(m.versioned))
		w.WriteHeader(http.StatusNoContent)
	}
}

func TestOldVersionsAreDeletedOrNamed(t *testing.T) {
	for name, c := range map[string]struct {
		mock *versionedMock
		want []string
	}{
		"unversioned": {&versionedMock{}, nil},
		"versioned":   {&versionedMock{versioned: true}, []string{"list", "live 1", "deleted 3"}},
		"denied":      {&versionedMock{versioned: true, denies: true}, []string{"list"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, c.mock)
			must.Succeed(t, s.Delete(t.Context(), "dir/deleted"))
			err := DeleteOldVersions(t.Context(), s, "dir", func(key string) bool { return key == "dir/needed" })
			if (err != nil) != c.mock.denies || (err != nil && !strings.Contains(err.Error(), "s3:DeleteObjectVersion")) {
				t.Errorf("the error is %v", err)
			}
			c.mock.mu.Lock()
			defer c.mock.mu.Unlock()
			if !slices.Equal(c.mock.requests, c.want) {
				t.Errorf("the requests are %q, want %q", c.mock.requests, c.want)
			}
		})
	}
}
