package mirror_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/switching"
	"github.com/quire-log/quire/internal/testing/must"
)

// changeState changes the state log of the target.
func (p *pair) changeState(change func(*mirror.Table)) {
	l, err := mirror.OpenLink(p.t.Context(), nil, p.to.cluster())
	must.Succeed(p.t, err)
	must.Succeed(p.t, l.Target.Retry(p.t.Context(), nil, func() error { return l.State.Update(p.t.Context(), change) }))
}

func (p *pair) tryChangeHome() error {
	change, err := switching.NewHomeChange(p.t.Context(), p.from.cluster(), p.to.cluster())
	if err != nil {
		return err
	}
	return change.Run(p.t.Context())
}

func (p *pair) targetStatus() mirror.Status {
	s, err := mirror.ReadStatus(p.t.Context(), nil, p.to.cluster())
	must.Succeed(p.t, err)
	return s
}

// keeps I16
func TestTheHomeClusterKeepsItsRecordsAndConfigs(t *testing.T) {
	for _, open := range []func(*pair){func(p *pair) { p.promote() }, func(p *pair) { p.to.failOver() }} {
		withPair(t, quire, func(t *testing.T, p *pair) {
			p.from.configure("retention.ms", new("-1"))
			p.from.write("a=1", "a=2", "a=3")
			p.start()
			open(p)
			must.Succeed(t, p.to.trim("t", 0, 1))
			back, _ := p.reverse()
			back.options.Retention = new(int64(1000))
			back.start()
			must.Succeed(t, p.to.trim("t", 0, 2))
			p.to.configure("retention.ms", new("3600000"))
			p.to.write("a=4")
			settle()
			same(t, "the home cluster", []any{p.from.values(), p.from.configs()}, []any{"1 2 3 4", map[string]string{"retention.ms": "-1"}})
			contains(t, back.targetStatus().Warnings, "--retention has no effect")

			back.kill()
			back.options.Retention = new(int64(0))
			back.start()
			contains(t, p.tryChangeHome(), "--from must be the cluster that the applications use")
			must.Succeed(t, back.tryChangeHome())
			settle()
			same(t, "the former home cluster", []any{p.from.values(), p.from.configs()}, []any{"3 4", p.to.configs()})
			same(t, "the home cluster, as each sees it", []string{back.targetStatus().Home, p.targetStatus().Home},
				[]string{"source", "target"})
		})
	}
}

// keeps I16
func TestTheWayHomeDeletesNothingThatTheStandbyWasToldToKeep(t *testing.T) {
	for key, value := range map[string]string{"retention.ms": "-1", "cleanup.policy": "compact"} {
		withPair(t, quire, func(t *testing.T, p *pair) {
			p.options.Retention = new(int64(30 * 24 * 3600_000)) // longer than at home, and no reason to refuse
			p.start()
			p.promote()
			back, _ := p.reverse()
			p.to.configure(key, &value)
			p.to.configure("max.message.bytes", new("5000"))
			contains(t, back.tryPromote(), fmt.Sprintf("the source keeps by these configs: %s=%s of t.", key, value))
			p.from.configure(key, &value)
			promotion, err := switching.NewPromotion(t.Context(), p.to.cluster(), p.from.cluster(), mirror.Choice{})
			must.Succeed(t, err)
			contains(t, promotion.Warnings, "if you want them: max.message.bytes=5000 of t.")
		})
	}
}

// keeps I16
func TestAPairWithoutRolesGetsThem(t *testing.T) {
	for reversals, wantHome := range []string{"source", "target", ""} {
		withPair(t, quire, func(t *testing.T, p *pair) {
			p.start()
			for range reversals {
				p.promote()
				p, _ = p.reverse()
			}
			p.kill()
			back := newPair(p.to, p.from)
			for _, each := range []*pair{p, back} {
				each.changeState(func(t *mirror.Table) { t.Set(mirror.RoleKey, nil) })
			}
			p.start()
			back.start()
			s := p.targetStatus()
			same(t, "the home cluster", s.Home, wantHome)
			opposite := map[string]string{"source": "target", "target": "source"}
			same(t, "the home cluster of the other mirror", back.targetStatus().Home, opposite[wantHome])
			same(t, "whether the operator must choose", strings.Contains(fmt.Sprint(s.Warnings), "quire mirror home"), wantHome == "")
			p.from.write("a=1", "a=2")
			settle()
			must.Succeed(t, p.from.trim("t", 0, 1))
			settle()
			same(t, "whether the deletion is copied", p.to.values() == "2", wantHome == "source")
			must.Succeed(t, p.tryChangeHome())
			settle()
			same(t, "the records and the warnings", []any{p.to.values(), len(p.targetStatus().Warnings)}, []any{"2", 0})
		})
	}
}

func TestAReversalRefusesAMirrorThatKnowsNoRoles(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		back := newPair(p.to, p.from)
		p.start()
		back.start()
		p.promote()
		back.kill()
		back.changeState(func(t *mirror.Table) {
			last := mirror.Get[mirror.Run](t, mirror.RunKey)
			last.KnowsRoles = false
			t.Set(mirror.RunKey, last)
		})
		_, err := switching.NewReversal(t.Context(), p.to.cluster(), p.from.cluster(), mirror.Choice{})
		contains(t, err, "restart it with this release")
	})
}
