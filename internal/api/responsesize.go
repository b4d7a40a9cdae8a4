package api

import (
	"context"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
)

// Estimates of what the parts of a response take in memory, as structs and encoded.
const (
	topicBytes     = 256
	partitionBytes = 192
	aclBytes       = 384
	configBytes    = 224
	// listBytes is for a list of all groups or transactions, whose length is not known in advance. It has room for 50,000.
	listBytes = 16 << 20
)

func clusterBytes(img *metadata.Image) int64 {
	return int64(img.TopicCount())*topicBytes + int64(img.PartitionCount())*partitionBytes
}

// listSizes estimates the responses that grow with the cluster, whatever their request says.
var listSizes = map[kmsg.Key]func(*metadata.Image) int64{
	kmsg.ListGroups:          coordinatorListBytes,
	kmsg.ListTransactions:    coordinatorListBytes,
	kmsg.DescribeLogDirs:     clusterBytes,
	kmsg.ListConfigResources: func(img *metadata.Image) int64 { return int64(img.TopicCount()) * topicBytes },
	kmsg.DescribeACLs:        func(img *metadata.Image) int64 { return int64(img.ACLCount()) * aclBytes },
}

func coordinatorListBytes(*metadata.Image) int64 { return listBytes }

// reserving runs a handler once the node has memory for its response.
func (n *Node) reserving(size func(*metadata.Image) int64, handle wire.Handler) wire.Handler {
	return func(ctx context.Context, req *wire.Request) wire.Response {
		if err := req.ReserveAbout(size(n.Image())); err != nil {
			return wire.Close(err)
		}
		return handle(ctx, req)
	}
}

// metadataBytes estimates the description of the topics that a request names.
func metadataBytes(img *metadata.Image, topics []kmsg.MetadataRequestTopic) (bytes int64) {
	for _, asked := range topics {
		t := img.TopicByID(asked.TopicID)
		if t == nil && asked.Topic != nil {
			t = img.Topic(*asked.Topic)
		}
		if t != nil {
			bytes += topicBytes + int64(len(t.Partitions))*partitionBytes
		}
	}
	return min(bytes, clusterBytes(img)) // each topic is described once
}

// reserveConfigs waits for the memory of a DescribeConfigs response. It refuses only a request with far more resources than exist.
func reserveConfigs(req *wire.Request, img *metadata.Image, r *kmsg.DescribeConfigsRequest) error {
	const otherResources = 100
	if len(r.Resources) > 2*img.TopicCount()+otherResources {
		return req.Reserve(configsBytes(img, r))
	}
	return req.ReserveAbout(configsBytes(img, r))
}

// configsBytes estimates the response to a DescribeConfigs request.
func configsBytes(img *metadata.Image, r *kmsg.DescribeConfigsRequest) int64 {
	const ofTopic, ofBroker = 40, 400
	entries := 0
	for _, resource := range r.Resources {
		switch {
		case len(resource.ConfigNames) > 0:
			entries += len(resource.ConfigNames)
		case resource.ResourceType == resourceBroker:
			entries += ofBroker
		default:
			entries += ofTopic
		}
	}
	bytes := int64(min(entries, describedEntriesMax+img.TopicCount()*ofTopic)) * configBytes
	if r.IncludeDocumentation {
		return 2 * bytes
	}
	return bytes
}

// A responseSize adds up the entries of a response whose size is not known in advance. A request may name one large group many times.
type responseSize int64

// add reserves memory for an entry and for its encoding.
func (s *responseSize) add(req *wire.Request, entry any) error {
	*s += responseSize(2 * referencedBytes(reflect.ValueOf(entry)))
	return req.Reserve(int64(*s))
}

// referencedBytes returns the size of all that a part of a kmsg message points to.
func referencedBytes(v reflect.Value) (bytes int) {
	switch v.Kind() {
	case reflect.String:
		bytes = v.Len()
	case reflect.Pointer:
		if !v.IsNil() {
			bytes = int(v.Type().Elem().Size()) + referencedBytes(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			bytes += referencedBytes(v.Field(i))
		}
	case reflect.Slice:
		element := v.Type().Elem()
		bytes = v.Len() * int(element.Size())
		if element.Kind() == reflect.Struct || element.Kind() == reflect.String {
			for i := range v.Len() {
				bytes += referencedBytes(v.Index(i))
			}
		}
	}
	return bytes
}
