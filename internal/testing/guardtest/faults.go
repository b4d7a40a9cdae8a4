package guardtest

import "github.com/quire-log/quire/internal/guard"

// Unresponsive has the guards that a node explains which answers late or not at all. None of them concerns the content of a log.
var Unresponsive = []guard.Guard{
	guard.Fence, guard.Unfit, guard.Handover, guard.ControllerYield, guard.SelfDemotion, guard.ISRShrink, guard.DisconnectClients,
}
