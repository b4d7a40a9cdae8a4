package webconsole

import (
	"net/http"
	"strings"

	"github.com/quire-log/quire/internal/webconsole/rest"
)

// The special ages of a cookie.
const (
	untilBrowserCloses = 0
	deleteCookie       = -1
)

// setCookie sets a cookie that no script can read, and that no other site can make the browser send. keeps I2
func setCookie(w http.ResponseWriter, r *http.Request, name, value string, ageSeconds int) {
	http.SetCookie(w, &http.Cookie{
		Name: name, Value: value, MaxAge: ageSeconds, Path: rest.Prefix, HttpOnly: true, SameSite: http.SameSiteStrictMode,
		Secure: r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https:"),
	})
}

func cookieValue(r *http.Request, name string) string {
	if cookie, err := r.Cookie(name); err == nil {
		return cookie.Value
	}
	return ""
}
