package httpserver

import (
	"crypto/sha256"
	"slices"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/security/auth"
)

// Beyond these, a login ends the oldest session of its user, or of all.
const (
	sessionsPerUserMax = 32
	sessionsMax        = 1024
)

// sessions are kept in memory, so a restart ends them.
type sessions struct {
	mu  sync.Mutex
	all []session // oldest first
}

type session struct {
	token    [sha256.Size]byte // hashed, so that the time of a comparison reveals nothing
	user     string
	expires  time.Time
	listener string        // whose login it passed
	exchange auth.Exchange // nil after single sign-on
	signOn   *signOn       // nil after a password
}

// valid reports whether the login behind a session would still succeed. keeps I3
func (x session) valid(listeners []Listener) bool {
	if x.exchange == nil {
		return time.Now().Before(x.expires)
	}
	credential, revocable := x.exchange.(auth.Revocable)
	return time.Now().Before(x.expires) && !(revocable && credential.Revoked()) &&
		slices.ContainsFunc(listeners, func(l Listener) bool { return l.Name == x.listener && l.takesPassword() })
}

func (s *sessions) begin(token string, login session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, own := time.Now(), []int{}
	s.all = slices.DeleteFunc(s.all, func(x session) bool { return !now.Before(x.expires) })
	for i, x := range s.all {
		if x.user == login.user {
			own = append(own, i)
		}
	}
	if len(own) == sessionsPerUserMax {
		s.all = slices.Delete(s.all, own[0], own[0]+1)
	} else if len(s.all) == sessionsMax {
		s.all = slices.Delete(s.all, 0, 1)
	}
	login.token = sha256.Sum256([]byte(token))
	s.all = append(s.all, login)
}

func hasToken(token string) func(session) bool {
	hashed := sha256.Sum256([]byte(token))
	return func(x session) bool { return x.token == hashed }
}

// find returns the zero value for the token of no valid session.
func (s *sessions) find(token string, listeners []Listener) session {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.all, hasToken(token)); i >= 0 && s.all[i].valid(listeners) {
		return s.all[i]
	}
	s.all = slices.DeleteFunc(s.all, hasToken(token))
	return session{}
}

// user returns "" for the token of no valid session.
func (s *sessions) user(token string, listeners []Listener) string {
	return s.find(token, listeners).user
}

func (s *sessions) end(token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, hasToken(token))
}
