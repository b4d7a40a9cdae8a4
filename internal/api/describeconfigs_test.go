package api

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

func TestAnswersOfDescribeConfigsAreBounded(t *testing.T) {
	n := &Metadata{Node: &Node{Config: func(*metadata.Image) config.Layers { return config.Layers{} }}}
	r := kmsg.NewPtrDescribeConfigsRequest()
	r.SetVersion(4)
	in := kmsg.NewDescribeConfigsRequestResource()
	in.ResourceType, in.ResourceName = resourceGroup, "g"
	r.Resources = slices.Repeat([]kmsg.DescribeConfigsRequestResource{in}, 5)
	var codes []int16
	for _, out := range n.describeConfigs(acl.Session{}, metadata.Empty(), r, 2*len(config.DescribeGroup(nil, config.Layers{}))).Resources {
		codes = append(codes, out.ErrorCode)
	}
	if want := []int16{0, 0, 42, 42, 42}; !slices.Equal(codes, want) {
		t.Errorf("codes %v, want %v", codes, want)
	}
}

func TestAllTopicsCanBeDescribed(t *testing.T) {
	h := &Metadata{Node: &Node{Config: func(*metadata.Image) config.Layers { return config.Layers{} }}}
	img, _, err := metadata.NewReplayer(metadata.Empty()).Replay([]kmeta.Record{
		&kmeta.TopicRecord{Name: "a", TopicID: kmeta.UUID{1}}, &kmeta.TopicRecord{Name: "b", TopicID: kmeta.UUID{2}},
	}, 2, 1)
	if err != nil {
		t.Fatal(err)
	}
	var r kmsg.DescribeConfigsRequest
	for _, name := range []string{"a", "b", "a", "a"} {
		r.Resources = append(r.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: resourceTopic, ResourceName: name})
	}
	var codes []int16
	for _, out := range h.describeConfigs(acl.Session{}, img, &r, 1).Resources {
		codes = append(codes, out.ErrorCode)
	}
	if want := []int16{0, 0, 0, 42}; !slices.Equal(codes, want) {
		t.Errorf("codes %v, want %v", codes, want)
	}
}
