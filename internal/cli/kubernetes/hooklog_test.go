package kubernetes

import (
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestThePodsLogHasThatOfItsHook(t *testing.T) {
	s := three()
	s.TLS = true // without a keystore no broker can be asked
	hook := newPod(t, s, "q-0", map[string]string{hookLogFile: "of an earlier container\n"})
	var log clitest.LockedBuffer
	first := *hook
	first.env.Stderr = &log
	stop := must.Get(first.relayHookLog())

	const why = "gave up waiting until q-0 can stop"
	expect(t, hook.preStopHook(ended(t)), why)
	must.Eventually(t, "the running pod logs it", func() bool { return strings.Contains(log.String(), why) })
	expect(t, hook.preStopHook(ended(t)), why)
	stop()
	if text := log.String(); strings.Count(text, why) != 2 || strings.Contains(text, "earlier") {
		t.Errorf("after two hooks, the pod's log is:\n%s", text)
	}
}
