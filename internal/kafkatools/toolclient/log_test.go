package toolclient

import (
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/testing/clitest"
)

// Nobody listens: the tool gives up after default.api.timeout.ms, in Java's words, and tells once of the connection.
func TestUnreachable(t *testing.T) {
	const address = "127.0.0.1:1"
	const want = "org.apache.kafka.common.errors.TimeoutException: Timed out waiting for a node assignment. Call: listTopics"
	props := client.Properties{"bootstrap.servers": address, "default.api.timeout.ms": "200"}
	var complaint clitest.LockedBuffer
	admin, err := client.NewAdmin(AdminLog(command.Env{Stderr: &complaint}), props, "test")
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	told := 0
	for begin := time.Now(); told == 0 && time.Since(begin) < time.Minute; { // a busy machine may not get to dial in that time
		_, err = admin.Metadata(t.Context(), "listTopics", nil)
		if err == nil || javacompat.AsException(err).Error() != want {
			t.Errorf("error %v", err)
		}
		told = strings.Count(complaint.String(),
			"[AdminClient clientId=test] Connection to node -1 (/"+address+") could not be established.")
	}
	if told != 1 {
		t.Errorf("told %d times of the connection:\n%s", told, complaint.String())
	}
}
