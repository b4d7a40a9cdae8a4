package repair

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/quire-log/quire/internal/cli/records"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

const strayOfOrders = "orders-0.0123-stray"

// withStrayOrders returns a running node that has lost the directory of orders.
func withStrayOrders(t *testing.T) *machine {
	m := newStoppedMachine(t)
	must.Succeed(t, os.Rename(filepath.Join(m.dir, "orders-0"), filepath.Join(m.dir, strayOfOrders)))
	must.Succeed(t, m.start())
	return m
}

func TestAStrayIsPutBack(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	m := withStrayOrders(t)
	m.stop()
	m.expectText(m.repair(0, "--yes", "--put-back", strayOfOrders), "Keep ", "Rename ")
	m.expectText(m.repair(1, "--yes", "--put-back", strayOfOrders), "put back already")
	must.Succeed(t, m.start())
	defer m.stop()
	m.expectText(m.ask(clitest.Func(records.Consume), "", "orders"), "a\nb\nc\n")
}

func TestAStrayReplacesNoNewerRecord(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	m := withStrayOrders(t)
	m.ask(clitest.Func(records.Produce), "newer\n", "orders")
	m.stop()
	m.expectText(m.repair(1, "--yes", "--put-back", strayOfOrders), "was written after")
	m.expectText(m.repair(1, "--yes", "--put-back", "orders-0"), "not the name of a stray")
}
