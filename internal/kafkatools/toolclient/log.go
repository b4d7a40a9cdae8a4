package toolclient

import (
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
)

// A Log is a client.Observer that writes the log lines of Java's clients.
type Log struct {
	Stderr io.Writer
	Kind   string // Java's name for the client, such as AdminClient
	Group  string // of a share consumer; otherwise empty
}

// AdminLog is the Log of an admin client.
func AdminLog(env command.Env) Log { return Log{Stderr: env.Stderr, Kind: "AdminClient"} }

// ProducerLog is the Log of a producer.
func ProducerLog(env command.Env) Log { return Log{Stderr: env.Stderr, Kind: "Producer"} }

// ConsumerLog is the Log of a consumer.
func ConsumerLog(env command.Env) Log { return Log{Stderr: env.Stderr, Kind: "Consumer"} }

// ShareConsumerLog is the Log of a member of a share group.
func ShareConsumerLog(env command.Env, group string) Log {
	return Log{Stderr: env.Stderr, Kind: "ShareConsumer", Group: group}
}

func (l Log) Unresolved(address, host string) {
	message := fmt.Sprintf("Couldn't resolve server %s from bootstrap.servers as DNS resolution failed for %s", address, host)
	javacompat.LogLine(l.Stderr, "WARN", message, "org.apache.kafka.clients.ClientUtils", nil)
}

func (l Log) ConnectFailed(f client.ConnectFailure) {
	level, what := "WARN", "could not be established. Node may not be available."
	if f.Refusal != nil {
		level, what = "ERROR", "failed authentication due to: "+javacompat.AsException(f.Refusal).Text()
	} else if f.Loopback {
		what += " " + client.LoopbackAdvice
	}
	who := l.Kind + " clientId=" + f.ClientID
	if l.Kind == "ShareConsumer" {
		who += ", groupId=" + l.Group
	}
	message := fmt.Sprintf("[%s] Connection to node %d (/%s) %s", who, f.Node, f.Address, what)
	javacompat.LogLine(l.Stderr, level, message, "org.apache.kafka.clients.NetworkClient", nil)
}

func (l Log) DescribeFailed(api kmsg.Key, group string, code int16) {
	cause := fmt.Sprintf("request for group id %s failed due to unexpected error %s", group, javacompat.ErrorName(code))
	if api == kmsg.StreamsGroupDescribe {
		l.Unexpected("DescribeStreamsGroupsHandler", "`DescribeStreamsGroups` "+cause)
	} else {
		l.Unexpected("DescribeConsumerGroupsHandler", "`ConsumerGroupDescribe` "+cause+".")
	}
}

// Unexpected logs an error code for which a handler of Java's admin client has no case.
func (l Log) Unexpected(handler, message string) {
	logger := "org.apache.kafka.clients.admin.internals." + handler
	javacompat.LogLine(l.Stderr, "ERROR", "[AdminClient clientId=adminclient-1] "+message, logger, nil)
}
