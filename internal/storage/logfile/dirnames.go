package logfile

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// A DirKind is the suffix of a partition's directory. A live one is named TOPIC-PARTITION, and any other
// TOPIC-PARTITION.ID-KIND, where ID is 32 random hex digits. A name has at most 255 bytes, so -delete and -stray
// shorten a long topic.
type DirKind string

const (
	DirLive    DirKind = ""
	DirDeleted DirKind = "-delete" // its partition was deleted; it is removed after a delay
	DirFuture  DirKind = "-future" // an unfinished copy of a partition from another log directory
	DirStray   DirKind = "-stray"  // not in the metadata; package stray decides when it is removed
)

const (
	dirNameMax   = 255
	topicNameMax = 249

	MetadataTopic = "__cluster_metadata"
	// RemoteIndexCacheDir belongs to Kafka's tiered storage. It is the only directory that Kafka creates for no
	// partition.
	RemoteIndexCacheDir = "remote-log-index-cache"
)

// MetadataPartition is the partition of the metadata log.
var MetadataPartition = TopicPartition{MetadataTopic, 0}

// ParseDirName parses a directory name. The topic of a -delete or -stray directory may be shortened. ok is false for a
// name that no broker creates.
func ParseDirName(name string) (tp TopicPartition, kind DirKind, ok bool) {
	for _, k := range []DirKind{DirDeleted, DirFuture, DirStray} {
		rest, found := strings.CutSuffix(name, string(k))
		if !found {
			continue
		}
		dot := strings.LastIndexByte(rest, '.')
		if dot < 0 || dot == len(rest)-1 {
			return TopicPartition{}, "", false
		}
		name, kind = rest[:dot], k
		break
	}
	dash := strings.LastIndexByte(name, '-')
	if dash < 0 || !legalTopic(name[:dash]) {
		return TopicPartition{}, "", false
	}
	n, err := strconv.ParseInt(name[dash+1:], 10, 32)
	// orders-01 would be a second directory of orders-1.
	if err != nil || n < 0 || strconv.FormatInt(n, 10) != name[dash+1:] {
		return TopicPartition{}, "", false
	}
	return TopicPartition{name[:dash], int32(n)}, kind, true
}

// FormatDirName returns a directory name. For any kind but DirLive, each call returns a new one.
func FormatDirName(tp TopicPartition, kind DirKind) string {
	if kind == DirLive {
		return tp.String()
	}
	var id [16]byte
	rand.Read(id[:]) // never fails
	tail := fmt.Sprintf("-%d.%s%s", tp.Partition, hex.EncodeToString(id[:]), kind)
	topic := tp.Topic
	if kind != DirFuture { // a -future directory is renamed back, so it needs the whole topic
		topic = topic[:min(len(topic), dirNameMax-len(tail))]
	}
	return topic + tail
}

func legalTopic(name string) bool {
	if name == "" || name == "." || name == ".." || len(name) > topicNameMax {
		return false
	}
	for i := range len(name) {
		switch c := name[i]; {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '.', c == '_', c == '-':
		default:
			return false
		}
	}
	return true
}

// A TopicPartition names a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

func (tp TopicPartition) String() string { return fmt.Sprintf("%s-%d", tp.Topic, tp.Partition) }
