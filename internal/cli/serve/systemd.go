package serve

import (
	"log/slog"
	"os"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/quire-log/quire/internal/command"
)

// exitConfig is EX_CONFIG of sysexits.h, after which the unit does not restart the node. ExitUsage cannot serve: a panic exits with 2 too.
const exitConfig = 78

// configExit is the exit code after bad flags or settings. It differs from code only under systemd, because scripts rely on code.
func configExit(code int) int {
	if code != command.ExitOK && os.Getenv("NOTIFY_SOCKET") != "" {
		return exitConfig
	}
	return code
}

// notifyStarted ends systemctl start, and sets the text that systemctl status shows. Without systemd it does nothing.
func notifyStarted(log *slog.Logger, status string) {
	if _, err := daemon.SdNotify(false, daemon.SdNotifyReady+"\nSTATUS="+status); err != nil {
		log.Warn("cannot tell systemd that the node has started", "error", err)
	}
}
