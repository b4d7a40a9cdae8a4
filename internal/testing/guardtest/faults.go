package guardtest

import (
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/guard/testhook"
)

// Each kind of fault lists the guards that it can cause, whatever the timing.
var (
	// Unresponsive is a node that answers late or not at all, or a quorum without a majority. It explains nothing about a log's content.
	// These guards depend on time, so a test on the real clock need not expect them.
	Unresponsive = []guard.Guard{
		guard.Fence, guard.Unfit, guard.Handover, guard.ControllerYield, guard.SelfDemotion, guard.ISRShrink, guard.DisconnectClients,
	}
	// Kill leaves all files intact, and explains no loss. Writes that were in flight can be set aside.
	// A replica that was assigned meanwhile is empty, and counts as incomplete.
	Kill = with(Unresponsive, guard.LogIncomplete, guard.SetAside)
	// UncleanElection is one that an operator or a setting has asked for.
	UncleanElection = []guard.Guard{guard.UncleanElection, guard.SetAside, guard.LossReport}
	// LostWrites is a power cut, or a disk that comes back empty or outdated. What is left is not corrupt.
	LostWrites = with(Kill, guard.UncleanElection, guard.LossReport,
		guard.MetadataDamage, guard.HangingTransaction, guard.CopyAgain, guard.Stray, guard.StrayRemoval)
	// DamagedFiles are files that were changed or removed behind a node's back.
	DamagedFiles = with(LostWrites, guard.LogCorrupt, guard.LogOffline, guard.Uncleanable)
	// Reassignment is no fault. But a broker keeps a removed replica as a stray until it is sure of the remaining ones.
	Reassignment = []guard.Guard{guard.Stray, guard.StrayRemoval, guard.CopyAgain}
	// FullDisk refuses writes for lack of space, and loses nothing.
	FullDisk = with(Unresponsive, guard.DiskFull, guard.LogOffline, guard.Uncleanable, guard.HoldOverride)
	// FailingDisk returns I/O errors.
	FailingDisk = with(DamagedFiles, guard.DirOffline, guard.SelfStop)
)

func with(fault []guard.Guard, more ...guard.Guard) []guard.Guard { return slices.Concat(fault, more) }

func init() {
	testhook.Watch = Context
	testhook.Kills = func(t testing.TB) { Expect(t, Kill...) }
	testhook.StopsMajority = func(t testing.TB) { Expect(t, Unresponsive...) }
}
