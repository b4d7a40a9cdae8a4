package deadletter

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
)

// storeOriginal makes the source a metadata.Original of the dead-letter topic, so that its ACLs and erasures apply there. keeps I5
func (x *write) storeOriginal(ctx context.Context) error {
	source := metadata.Original{Name: x.source.TopicPartition().Topic, ID: x.source.TopicID(), DeadLetters: true}
	isStored := func() bool { return slices.Contains(x.options.Image().Originals(x.topic.Name), source) }
	if source.ID == x.topic.ID || isStored() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r.Version, r.Resources = 1, []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: x.topic.Name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: metadata.DeadLettersOfConfig, Value: &source.Name}},
	}}
	result := x.options.AlterConfigs(ctx, r).Resources[0]
	err := described(kerr.ErrorForCode(result.ErrorCode), result.ErrorMessage)
	switch {
	case errors.Is(err, kerr.InvalidConfig), errors.Is(err, kerr.TopicAuthorizationFailed):
		return nil // an older controller takes it for a config of the topic. A later write tries again
	case err != nil:
		return fmt.Errorf("storing whose dead letters the topic has: %w", err)
	case !isStored():
		return errors.New("this broker's metadata does not say yet whose dead letters the topic has")
	}
	return nil
}
