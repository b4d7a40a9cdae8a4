package audit

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/security/acl"
)

const (
	// A client keeps being refused once that has happened in attemptsMin different seconds, over at least streakMin.
	// A person who mistypes, or a client that starts just before its ACLs exist, stays below that.
	attemptsMin, streakMin = 5, 20 * time.Second
	// A streak lasts for twice its last pause, but at least for quietMin. A container that fails is restarted every five minutes.
	quietMin, quietMax = time.Minute, 15 * time.Minute
	streaksMax         = 1000
)

// A Client is who is refused. User is empty for a name that no user has, since that may be a mistyped password.
type Client struct {
	User, ID string
	Host     netip.Addr
}

// A Streak is the failed logins of a client, or its denials of one operation.
type Streak struct {
	Client
	Count       int
	First, Last time.Time
	// Listener and Reason are those of the last failed login.
	Listener, Reason string
	// Denial is the last one. It is nil for logins.
	Denial *acl.Denial

	attempts    int
	attemptedAt time.Time
	pause       time.Duration // before the last attempt
}

func (s *Streak) goesOn(now time.Time) bool {
	lasting := s.attempts >= attemptsMin && s.Last.Sub(s.First) >= streakMin
	return lasting && now.Sub(s.Last) < min(max(2*s.pause, quietMin), quietMax)
}

type streakKey struct {
	Client
	// anyClient counts all failed logins of a user together, since each process may have another client id or host.
	anyClient bool
	// The rest is what was denied. It is zero for logins.
	operation acl.Operation
	resource  acl.ResourceType
	name      string
}

// streaks has the refusals of the last quietMax.
type streaks struct {
	mu    lock.Mutex
	byKey map[streakKey]*Streak
}

// add counts a refusal, and lets describe note its details.
func (all *streaks) add(key streakKey, now time.Time, describe func(*Streak)) {
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.byKey[key]
	if s == nil || now.Sub(s.Last) >= quietMax {
		all.makeRoom(now)
		s = &Streak{Client: key.Client, First: now, attempts: 1, attemptedAt: now}
		all.byKey[key] = s
	}
	if pause := now.Sub(s.attemptedAt); pause >= time.Second {
		s.attempts, s.attemptedAt, s.pause = s.attempts+1, now, pause
	}
	s.Count, s.Last = s.Count+1, now
	describe(s)
}

// makeRoom drops the half with the fewest attempts, so that clients which come only once displace none that keeps coming. keeps I4
func (all *streaks) makeRoom(now time.Time) {
	if len(all.byKey) < streaksMax {
		return
	}
	var keys []streakKey
	for key, s := range all.byKey {
		if now.Sub(s.Last) >= quietMax {
			delete(all.byKey, key)
		} else {
			keys = append(keys, key)
		}
	}
	slices.SortFunc(keys, func(a, b streakKey) int { return all.byKey[b].attempts - all.byKey[a].attempts })
	for _, key := range keys[min(len(keys), streaksMax/2):] {
		delete(all.byKey, key)
	}
}

// Streaks returns the clients that keep being refused, in no order. A denial ends as soon as its operation is allowed.
func (l *Log) Streaks(now time.Time) (lasting []Streak) {
	if l == nil {
		return nil
	}
	l.streaks.mu.Lock()
	ofUsers := map[string]Streak{}
	for key, s := range l.streaks.byKey {
		switch {
		case !s.goesOn(now):
		case key.anyClient:
			ofUsers[s.User] = *s
		default:
			lasting = append(lasting, *s)
		}
	}
	l.streaks.mu.Unlock()
	for _, s := range lasting {
		if s.Denial == nil { // it names the clients better
			delete(ofUsers, s.User)
		}
	}
	lasting = slices.AppendSeq(lasting, maps.Values(ofUsers))
	return slices.DeleteFunc(lasting, func(s Streak) bool {
		return s.Denial != nil && s.Denial.Has(s.Denial.Operation, s.Denial.Resource, s.Denial.Name)
	})
}

func (l *Log) noteFailedLogin(a Attempt, cause error) {
	who := Client{ID: clip(a.ClientID), Host: a.Host}
	if l.IsUser != nil && l.IsUser(a.User) { // keeps I5
		who.User = clip(a.User)
	}
	describe := func(s *Streak) { s.Client, s.Listener, s.Reason = who, a.Listener, clip(cause.Error()) }
	l.streaks.add(streakKey{Client: who}, time.Now(), describe)
	if who.User != "" {
		l.streaks.add(streakKey{Client: Client{User: who.User}, anyClient: true}, time.Now(), describe)
	}
}

// noteDenial leaves out what Quire's own commands look up, since they go on without it.
func (l *Log) noteDenial(d acl.Denial) {
	if strings.HasPrefix(d.ClientID, "quire") && (d.Operation == acl.Describe || d.Operation == acl.DescribeConfigs) {
		return
	}
	d.ClientID, d.Name = clip(d.ClientID), clip(d.Name)
	who := Client{User: clip(d.Principal.Name), ID: d.ClientID, Host: d.Host}
	key := streakKey{Client: who, operation: d.Operation, resource: d.Resource, name: d.Name}
	l.streaks.add(key, time.Now(), func(s *Streak) { s.Denial = &d })
}
