package mirror_test

import (
	"bytes"
	"errors"
	"io"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/switching"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestAPromotionCanLeaveACanaryOut(t *testing.T) {
	withPair(t, kafka, func(t *testing.T, p *pair) {
		p.from.CreateTopic("canary", 1)
		produce(t, p.from.begin("x"), "canary", 0, "a=1")
		p.start()
		contains(t, p.tryPromote(), "canary-0 has an open transaction")
		promotion, err := switching.NewPromotion(t.Context(), p.from.cluster(), p.to.cluster(), mirror.Choice{
			ExcludedTopics: []string{"can.*"},
		})
		must.Succeed(t, err)
		result, err := promotion.Run(t.Context())
		must.Succeed(t, errors.Join(err, p.to.tryWrite()))
		same(t, "the result", result, switching.PromotionResult{Topics: 1})
	})
}

func TestASourceThatHidesItsConfigsIsCopiedOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(newPlace(t, 1, authorizer...), newPlace(t, 1))
		p.from.CreateTopic("t", 1, "retention.ms=-1")
		p.from.write("a=1")
		p.from.createACLs(readRight("ANONYMOUS", "t"))
		contains(t, p.tryStart(), "--no-configs")
		p.options.NoConfigs = true
		p.start()
		p.to.configure("cleanup.policy", new("compact"))
		settle()
		p.wantEqual()
		p.promote()
		same(t, "the configs", p.to.configs(), map[string]string{"cleanup.policy": "compact"})
	})
}

func TestACopyWithItsOwnRetentionKeepsWhatTheSourceDeletes(t *testing.T) {
	withEachKind(t, func(t *testing.T, p *pair) {
		p.from.write("a=0", "a=1", "a=2")
		must.Succeed(t, p.from.trim("t", 0, 1))
		p.options.Retention = new(int64(-1))
		p.start()
		must.Succeed(t, p.from.trim("t", 0, 3))
		settle()
		p.options.Retention = nil
		for _, start := range []int64{4, 7} { // the second leaves the source empty
			p.kill()
			p.from.write("a=missed", "a=4")
			must.Succeed(t, p.from.trim("t", 0, start))
			p.start()
			same(t, "the records and the end", []any{p.to.values(), p.to.read("t")[0].End}, []any{"1 2 4", p.from.read("t")[0].End})
		}
		p.from.write("a=7")
		p.to.Restart(1)
		settle()
		same(t, "the records and the differences", []any{p.to.values(), p.verify()}, []any{"1 2 4 7", ""})
		same(t, "the configs", p.to.configs(), map[string]string{"retention.ms": "-1", "retention.bytes": "-1"})
		p.kill()
		p.options.Retention = new(int64(0))
		p.start()
		p.wantEqual()
	})
}

func TestCommitsPauseOnlyForTransactionsAndByChoice(t *testing.T) {
	for _, refused := range []bool{false, true} {
		withPair(t, quire, func(t *testing.T, p *pair) {
			var paused atomic.Bool
			p.from.setHook(func(req kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
				if m, ok := req.(*private.Message); ok && bytes.Contains(m.Body, []byte(private.BackupPause)) {
					paused.Store(true)
				}
				return send()
			})
			p.options.NoCommitPause = refused
			p.from.write("a=1")
			p.from.commit("g", 1)
			p.start()
			same(t, "the pause and the offset", []any{paused.Load(), p.to.committed("g").At}, []any{false, int64(1)})
			writer := p.from.begin("x")
			produce(t, writer, "t", 0, "a=2")
			p.from.end(writer, kgo.TryCommit)
			settle()
			p.wantEqual()
			same(t, "the pause and its promise", []bool{paused.Load(), p.to.failOver().Whole}, []bool{!refused, !refused})
		})
	}
}

func TestTheAgeOfTheGroupOffsets(t *testing.T) {
	withPair(t, kafka, func(t *testing.T, p *pair) {
		tensOfSeconds := func() float64 {
			s, _ := p.mirror.Status()
			return math.Floor(time.Since(s.GroupsCopied).Seconds() / 10)
		}
		p.start()
		same(t, "the age", tensOfSeconds(), 0.0)
		p.from.setHook(func(req kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
			if req.Key() == kmsg.ListGroups.Int16() {
				return nil, io.EOF
			}
			return send()
		})
		settle()
		p.kill()
		p.start()
		same(t, "the age", tensOfSeconds(), 2.0)
	})
}

func TestADistantSourceIsReadBySeveralFetchers(t *testing.T) {
	withEachKind(t, func(t *testing.T, p *pair) {
		p.from.grow("t")
		p.from.setHook(func(_ kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
			time.Sleep(80 * time.Millisecond)
			return send()
		})
		p.start()
		writer := p.from.begin("x")
		produce(t, writer, "t", 0, "a=1")
		produce(t, writer, "t", 1, "a=2")
		p.from.end(writer, kgo.TryCommit)
		settle()
		p.wantEqual()
		same(t, "the fetchers", p.mirror.Counts().Fetchers, 2)
	})
}
