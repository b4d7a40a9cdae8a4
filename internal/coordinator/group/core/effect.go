package core

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/security/acl"
)

// A Client identifies the sender of a request.
type Client struct {
	ID   string // the header's client id
	Host string // as Kafka shows it: "/127.0.0.1"
	// Session limits a regular expression to the topics that the client may describe.
	Session acl.Session
}

// A Record is one record for the log. A nil Value is a tombstone.
type Record struct {
	Key, Value []byte
}

// An Effect is the result of an event. The zero Effect means that there is nothing to do.
type Effect struct {
	// Records go into the log as one batch, in this order, with the time of the event.
	Records []Record
	// Producer is set for offsets within a transaction: the batch is transactional, with this id and epoch.
	Producer *Producer
	// Then is called once Records are appended and replayed, at once if there are none, or with the error of a failed append.
	// After an error it answers the clients and restores the state that is not durable. Only a rebalance that has advanced stays
	// so, and the group's next record stores it. The error code is that of a *kerr.Error in the chain, or else
	// UNKNOWN_SERVER_ERROR. Then is nil if nothing waits.
	Then func(error)
}

// A Producer identifies a transactional producer.
type Producer struct {
	ID    int64
	Epoch int16
}

// An Entry is one record of the log, as Replay takes it.
type Entry struct {
	Record
	Offset   int64
	Producer *Producer // nil unless the batch is transactional
}

// NewRecord encodes a key and a value of a version.
func NewRecord(k kmeta.Key, v kmeta.Value, version int16) Record {
	return Record{Key: kmeta.AppendKey(nil, k), Value: kmeta.AppendVersioned(nil, v, version)}
}

// Tombstone is the record that deletes a key.
func Tombstone(k kmeta.Key) Record { return Record{Key: kmeta.AppendKey(nil, k)} }

// Decode returns the key and the value of a record. The value is nil for a tombstone, and both are nil for an unknown type.
func (r Record) Decode() (k kmeta.Key, v kmeta.Value, err error) {
	k, err = kmeta.ReadKey(kmeta.OffsetsLog, r.Key)
	if _, unknown := errors.AsType[*kmeta.KeyTypeError](err); unknown {
		return nil, nil, nil
	}
	if err == nil && r.Value != nil {
		v, _, err = kmeta.ReadVersioned(k, r.Value)
	}
	return k, v, err
}

// A Refusal is an error code with its message. The zero value is success.
type Refusal struct {
	Code    int16
	Message *string
}

// Refuse returns a Refusal with a formatted message.
func Refuse(code int16, format string, args ...any) Refusal {
	return Refusal{code, new(fmt.Sprintf(format, args...))}
}

// FencedEpoch refuses a heartbeat whose member epoch is not the coordinator's. kind is the type of the group.
func FencedEpoch(kind string, received, known int32) Refusal {
	relation := "smaller"
	if received > known {
		relation = "greater"
	}
	return Refuse(kerr.FencedMemberEpoch.Code,
		"The %s group member has a %s member epoch (%d) than the one known by the group coordinator (%d). "+
			"The member must abandon all its partitions and rejoin.", kind, relation, received, known)
}

// CodeOf returns the error code for the result of an append.
func CodeOf(err error) int16 {
	if err == nil {
		return 0
	}
	var k *kerr.Error
	if errors.As(err, &k) {
		return k.Code
	}
	return kerr.UnknownServerError.Code
}

// OtherInstance refuses a member that rejoins with an instance id that it did not have.
func OtherInstance(member, instance string) Refusal {
	return Refuse(kerr.InvalidRequest.Code, "Member %s is in the group without instance id %s, and cannot take it.", member, instance)
}
