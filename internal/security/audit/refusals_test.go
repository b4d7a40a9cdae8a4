package audit

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/testing/must"
)

func failLogins(l *Log, a Attempt, times int, pause time.Duration) {
	for range times {
		time.Sleep(pause)
		l.Login(a, errors.New("wrong"))
	}
}

func TestOnlyLastingRefusalsAreStreaks(t *testing.T) {
	app := Attempt{User: "shop", ClientID: "app"}
	for name, c := range map[string]struct {
		attempt      Attempt
		times        int
		pause, after time.Duration
		want         int
	}{
		"a person mistypes":              {app, 4, 10 * time.Second, 0, 0},
		"a client starts too early":      {app, 100, 100 * time.Millisecond, 0, 0},
		"a client retries":               {app, 10, 5 * time.Second, 50 * time.Second, 1},
		"it was mended":                  {app, 10, 5 * time.Second, time.Minute, 0},
		"a container restarts seldom":    {app, 5, 5 * time.Minute, 6 * time.Minute, 1},
		"somebody mistypes once an hour": {app, 10, time.Hour, 0, 0},
		"a health check speaks no TLS":   {Attempt{}, 10, 5 * time.Second, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := must.Get(Open("", slog.New(slog.DiscardHandler)))
			failLogins(l, c.attempt, c.times, c.pause)
			if got := l.Streaks(time.Now().Add(c.after)); len(got) != c.want {
				t.Errorf("%s: %+v", name, got)
			}
		})
	}
}

// keeps I4
func TestAFloodDisplacesNoStreak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := must.Get(Open("", slog.New(slog.DiscardHandler)))
		l.IsUser = func(name string) bool { return name == "shop" }
		for round := range 6 {
			failLogins(l, Attempt{User: "shop"}, 1+round, 5*time.Second)
			for i := range 2 * streaksMax * min(round, 1) {
				failLogins(l, Attempt{User: "guess", ClientID: fmt.Sprint(round, i)}, 1, 0)
			}
		}
		got := l.Streaks(time.Now())
		if len(got) != 1 || got[0].User != "shop" || got[0].Count != 21 || len(l.streaks.byKey) > streaksMax {
			t.Errorf("%+v, of %d", got, len(l.streaks.byKey))
		}
	})
}

func TestDifferentDenialsAndTheLookupsOfCommandsAreNoStreak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := must.Get(Open("", slog.New(slog.DiscardHandler)))
		for i := range 2 * attemptsMin {
			time.Sleep(streakMin / 2)
			l.Denied(acl.Denial{Operation: acl.Read, Resource: acl.Topic, Name: fmt.Sprint(i)})
			l.Denied(acl.Denial{Session: acl.Session{ClientID: "quire"}, Operation: acl.Describe, Resource: acl.Topic, Name: "_schemas"})
		}
		for _, s := range l.streaks.byKey {
			if s.goesOn(time.Now()) {
				t.Errorf("%+v", s)
			}
		}
	})
}

func TestAUsersLoginsAreAStreakWhateverTheirClientIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := must.Get(Open("", slog.New(slog.DiscardHandler)))
		l.IsUser = func(string) bool { return true }
		for i := range 10 {
			failLogins(l, Attempt{User: "shop", ClientID: fmt.Sprint("job-", i)}, 1, 5*time.Second)
		}
		if got := l.Streaks(time.Now()); len(got) != 1 || got[0].Count != 10 || got[0].ID != "job-9" {
			t.Errorf("%+v", got)
		}
	})
}
