package webconsole

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
)

//go:embed assets
var assets embed.FS

//go:embed assets/index.html
var indexPage string

// importMapHash lets the content security policy allow the page's import map, which must be inline.
var importMapHash = sync.OnceValue(func() string {
	_, script, _ := strings.Cut(indexPage, `<script type="importmap">`)
	script, _, _ = strings.Cut(script, "</script>")
	sum := sha256.Sum256([]byte(script))
	return "sha256-" + base64.StdEncoding.EncodeToString(sum[:])
})

// contentType does not ask package mime, which would load the system's tables.
func contentType(name string) string {
	switch extension := path.Ext(name); extension {
	case ".js", ".mjs":
		return "text/javascript; charset=utf-8"
	case ".css", ".html":
		return "text/" + extension[1:] + "; charset=utf-8"
	case ".svg":
		return "image/svg+xml"
	}
	return "text/plain; charset=utf-8"
}

// servePage serves an asset, or for the URL of a view the page whose script shows it.
func servePage(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/")
	section, _, _ := strings.Cut(name, "/")
	if slices.Contains([]string{"", "topics", "groups", "clients", "schemas", "brokers", "security", returnPage}, section) {
		name = "assets/index.html"
	}
	content, err := assets.ReadFile(name)
	if err != nil || r.Method != http.MethodGet && r.Method != http.MethodHead {
		http.Error(w, "The Quire console has no such page. It does not work under a path prefix of a proxy.", http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", contentType(name))
	w.Header().Set("Cache-Control", "no-cache")
	w.Header().Set("ETag", fmt.Sprintf(`"%.12x"`, sha256.Sum256(content)))
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}
