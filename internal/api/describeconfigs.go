package api

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// DescribeConfigs, versions 1-4: v1 has sources and synonyms, v3 types and documentation.

const (
	codeUnknownTopic = 3

	resourceTopic         = kmsg.ConfigResourceType(metadata.TopicResource)
	resourceBroker        = kmsg.ConfigResourceType(metadata.BrokerResource)
	resourceBrokerLogger  = kmsg.ConfigResourceType(8)
	resourceClientMetrics = kmsg.ConfigResourceType(metadata.ClientMetricsResource)
	resourceGroup         = kmsg.ConfigResourceType(metadata.GroupResource)
)

// describedEntriesMax bounds the entries of one response. Without it a small request could cause a huge one: ten bytes that name
// a nonexistent group get 17 entries.
const describedEntriesMax = 1 << 20

func (h *Metadata) handleDescribeConfigs(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.DescribeConfigsRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	if err := reserveConfigs(req, h.Image(), &r); err != nil {
		return wire.Close(err)
	}
	return wire.Reply(h.describeConfigs(req.Session(), h.Image(), &r, describedEntriesMax))
}

// describeConfigs refuses further resources once it has described room entries. The first mention of each existing topic does not
// count, so that a client can describe all topics of any cluster.
func (h *Metadata) describeConfigs(
	session acl.Session, img *metadata.Image, r *kmsg.DescribeConfigsRequest, room int,
) *kmsg.DescribeConfigsResponse {
	resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
	layers, topics := h.Config(img), map[string]bool{}
	for i := range r.Resources {
		in := &r.Resources[i]
		out := kmsg.NewDescribeConfigsResponseResource()
		out.ResourceType, out.ResourceName = in.ResourceType, in.ResourceName
		var entries []config.Entry
		err := invalidRequest("More than %d entries in one response: request fewer resources at a time", describedEntriesMax)
		if denied := session.CheckConfigs(acl.DescribeConfigs, int8(in.ResourceType), in.ResourceName); denied != nil {
			err = &badRequest{denied.Code, acl.Message(denied)}
		} else if room > 0 {
			entries, err = h.describeResource(img, layers, in.ResourceType, in.ResourceName)
			if in.ResourceType == resourceTopic && err == nil && !topics[in.ResourceName] {
				topics[in.ResourceName] = true
			} else {
				room -= len(entries)
			}
		}
		if err != nil {
			out.ErrorCode = err.code
			if err.message != "" {
				out.ErrorMessage = &err.message
			}
			resp.Resources = append(resp.Resources, out)
			continue
		}
		for _, e := range entries {
			if len(in.ConfigNames) > 0 && !slices.Contains(in.ConfigNames, e.Key) {
				continue
			}
			out.Configs = append(out.Configs, wireEntry(e, r))
		}
		if in.ResourceType == resourceTopic && slices.Contains(in.ConfigNames, erasedkeys.StampConfig) {
			out.Configs = append(out.Configs, erasureStamp(img, in.ResourceName)...)
		}
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

// erasureStamp returns the erasedkeys.StampConfig of a topic, if it has one.
func erasureStamp(img *metadata.Image, topic string) []kmsg.DescribeConfigsResponseResourceConfig {
	_, size := erasedkeys.StoredBytes(metadata.ErasePrefix, img.Configs(metadata.BrokerResource, ""), topic)
	if size == 0 {
		return nil
	}
	return []kmsg.DescribeConfigsResponseResourceConfig{{Name: erasedkeys.StampConfig, Value: new(strconv.Itoa(size)), ReadOnly: true}}
}

// A badRequest is an error with Kafka's code and message.
type badRequest struct {
	code    int16
	message string // "": none
}

func invalidRequest(format string, args ...any) *badRequest {
	return &badRequest{kerr.InvalidRequest.Code, fmt.Sprintf(format, args...)}
}

func (h *Metadata) describeResource(
	img *metadata.Image, layers config.Layers, kind kmsg.ConfigResourceType, name string,
) ([]config.Entry, *badRequest) {
	switch kind {
	case resourceTopic:
		if err := controller.CheckTopicName(name); err != nil {
			return nil, &badRequest{kerr.InvalidTopicException.Code, err.Error()}
		}
		if img.Topic(name) == nil {
			return nil, &badRequest{code: codeUnknownTopic}
		}
		return config.DescribeTopic(img.Configs(metadata.TopicResource, name), layers), nil
	case resourceBroker:
		if name == "" {
			return config.Conceal(config.DescribeBrokerDefault(layers.DynamicDefault)), nil
		}
		if id, err := strconv.ParseInt(name, 10, 32); err != nil {
			return nil, invalidRequest("Broker id must be an integer, but it is: %s", name)
		} else if int32(id) != h.ID {
			return nil, invalidRequest("Unexpected broker id, expected %d or empty string, but received %s", h.ID, name)
		}
		return config.Conceal(config.DescribeBroker(layers)), nil
	case resourceBrokerLogger:
		if name == "" {
			return nil, invalidRequest("Broker id must not be empty")
		}
		if id, err := strconv.ParseInt(name, 10, 32); err != nil {
			return nil, invalidRequest("Broker id must be an integer, but it is: %s", name)
		} else if int32(id) != h.ID {
			return nil, invalidRequest("Unexpected broker id, expected %d but received %s", h.ID, name)
		}
		return h.Loggers.Describe(), nil
	case resourceClientMetrics:
		if name == "" {
			return nil, invalidRequest("Client metrics subscription name must not be empty")
		}
		return config.DescribeClientMetrics(img.Configs(metadata.ClientMetricsResource, name)), nil
	case resourceGroup:
		if name == "" {
			return nil, invalidRequest("Group name must not be empty")
		}
		return config.DescribeGroup(img.Configs(metadata.GroupResource, name), layers), nil
	}
	return nil, invalidRequest("Unexpected resource type UNKNOWN for resource %s", name)
}

func wireEntry(e config.Entry, r *kmsg.DescribeConfigsRequest) kmsg.DescribeConfigsResponseResourceConfig {
	out := kmsg.NewDescribeConfigsResponseResourceConfig()
	out.Name = e.Key
	out.ReadOnly = e.ReadOnly
	out.IsSensitive = e.Sensitive
	out.Source, out.ConfigType = kmsg.ConfigSource(e.Source), kmsg.ConfigType(e.Type)
	if !e.Null {
		text := e.Text
		out.Value = &text
	}
	if r.IncludeSynonyms {
		for _, s := range e.Synonyms {
			syn := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
			syn.Name, syn.Source = s.Key, kmsg.ConfigSource(s.Source)
			if !s.Null {
				text := s.Text
				syn.Value = &text
			}
			out.ConfigSynonyms = append(out.ConfigSynonyms, syn)
		}
	}
	// Unknown keys have no documentation, loggers an empty one.
	if r.IncludeDocumentation && (e.Doc != "" || e.Source == config.DynamicBrokerLogger) {
		doc := e.Doc
		out.Documentation = &doc
	}
	return out
}
