package api

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// IncrementalAlterConfigs, versions 0-1. Log levels belong to this process and are not stored. The controller gets the other resources.

const rootLogger = "root"

var logLevels = []string{"DEBUG", "ERROR", "FATAL", "INFO", "TRACE", "WARN"}

// alterIncrementally changes log levels on this node, and passes the other resources to rest, which forwards them.
func (h *Metadata) alterIncrementally(
	req *wire.Request, r *kmsg.IncrementalAlterConfigsRequest,
	rest func(*kmsg.IncrementalAlterConfigsRequest) *kmsg.IncrementalAlterConfigsResponse,
) *kmsg.IncrementalAlterConfigsResponse {
	isLogger := func(in kmsg.IncrementalAlterConfigsRequestResource) bool {
		return in.ResourceType == resourceBrokerLogger
	}
	if !slices.ContainsFunc(r.Resources, isLogger) {
		return rest(r)
	}
	resp := r.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	others := *r
	others.Resources = nil
	named := map[string]int{}
	for _, in := range r.Resources {
		if isLogger(in) {
			named[in.ResourceName]++
		}
	}
	for _, in := range r.Resources {
		if !isLogger(in) {
			others.Resources = append(others.Resources, in)
			continue
		}
		out := kmsg.NewIncrementalAlterConfigsResponseResource()
		out.ResourceType, out.ResourceName = in.ResourceType, in.ResourceName
		err := invalidRequest("Each resource must appear at most once.")
		if !req.Allowed(acl.AlterConfigs, acl.Cluster, acl.ClusterName) {
			err = &badRequest{codeClusterAuthorization, kerr.ClusterAuthorizationFailed.Description}
		} else if named[in.ResourceName] == 1 {
			err = h.alterLoggers(&in, r.ValidateOnly)
		}
		if err != nil {
			out.ErrorCode, out.ErrorMessage = err.code, &err.message
		}
		resp.Resources = append(resp.Resources, out)
	}
	if len(others.Resources) > 0 {
		resp.Resources = append(resp.Resources, rest(&others).Resources...)
	}
	return resp
}

func (h *Metadata) alterLoggers(in *kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool) *badRequest {
	if id, err := strconv.ParseInt(in.ResourceName, 10, 32); err != nil {
		return invalidRequest("Node id must be an integer, but it is: %s", in.ResourceName)
	} else if int32(id) != h.ID {
		return invalidRequest("Unexpected broker id, expected %d, but received %s", h.ID, in.ResourceName)
	}
	seen := map[string]bool{}
	for _, kv := range in.Configs {
		if seen[kv.Name] {
			return invalidRequest("Error due to duplicate config keys")
		}
		seen[kv.Name] = true
		if kv.Value == nil && kv.Op != kmsg.IncrementalAlterConfigOpDelete {
			return invalidRequest("Null value not supported for : %s", kv.Name)
		}
	}
	for _, kv := range in.Configs {
		if !h.Loggers.Has(kv.Name) {
			return &badRequest{kerr.InvalidConfig.Code, "Logger " + kv.Name + " does not exist!"}
		}
		switch kv.Op {
		case kmsg.IncrementalAlterConfigOpSet:
			if !slices.Contains(logLevels, *kv.Value) {
				return &badRequest{kerr.InvalidConfig.Code, fmt.Sprintf(
					"Cannot set the log level of %s to %s as it is not a supported log level. "+
						"Valid log levels are DEBUG, ERROR, FATAL, INFO, TRACE, WARN", kv.Name, *kv.Value)}
			}
		case kmsg.IncrementalAlterConfigOpDelete:
			if kv.Name == rootLogger {
				return invalidRequest("Removing the log level of the root logger is not allowed")
			}
		case kmsg.IncrementalAlterConfigOpAppend:
			return invalidRequest("APPEND operation is not allowed for the BROKER_LOGGER resource")
		case kmsg.IncrementalAlterConfigOpSubtract:
			return invalidRequest("SUBTRACT operation is not allowed for the BROKER_LOGGER resource")
		default:
			return invalidRequest("Unknown operation type %d is not allowed for the BROKER_LOGGER resource", int8(kv.Op))
		}
	}
	if validateOnly {
		return nil
	}
	for _, kv := range in.Configs {
		if kv.Op == kmsg.IncrementalAlterConfigOpDelete {
			h.Loggers.Unset(kv.Name)
		} else {
			h.Loggers.Set(kv.Name, *kv.Value)
		}
	}
	return nil
}
