package node

import (
	"log/slog"
	"os"
	"strconv"
	"strings"
)

// socketBuffer returns a configured size, or 0 if the system would silently fix the buffer at less. Linux's maximum for that is
// often far below what a buffer reaches by itself.
func socketBuffer(bytes int, direction bufferDirection, log *slog.Logger) int {
	if bytes <= 0 {
		return bytes
	}
	text, readErr := os.ReadFile("/proc/sys/net/core/" + string(direction))
	most, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if readErr != nil || err != nil || bytes <= most { // not every system shows it
		return bytes
	}
	log.Warn("a configured socket buffer exceeds the system's maximum, so the kernel sizes it as needed",
		"bytes", bytes, "sysctl", "net.core."+string(direction), "maximum", most)
	return 0
}

// A bufferDirection names the sysctl that bounds one of a socket's buffers.
type bufferDirection string

const (
	sendBuffer    bufferDirection = "wmem_max"
	receiveBuffer bufferDirection = "rmem_max"
)
