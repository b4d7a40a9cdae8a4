package api

import (
	"cmp"
	"errors"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/share/sharefetch"
	"github.com/quire-log/quire/internal/share/sharepartition"
	"github.com/quire-log/quire/internal/wire"
)

// Shares handles the APIs of share groups (KIP-932).
type Shares struct {
	*Node
	Groups   *coordinator.ShareGroups
	States   *coordinator.ShareStates
	Fetches  *sharefetch.Manager
	Observer Observer
}

func (h *Shares) rows() []wire.API {
	return []wire.API{
		row(kmsg.ShareGroupHeartbeat, 1, 1, h.handleHeartbeat),
		row(kmsg.ShareGroupDescribe, 1, 1, h.handleDescribe),
		row(kmsg.ShareFetch, 1, 2, h.handleFetch),
		row(kmsg.ShareAcknowledge, 1, 2, h.handleAcknowledge),
		row(kmsg.InitializeShareGroupState, 0, 0, h.handleState),
		row(kmsg.ReadShareGroupState, 0, 0, h.handleState),
		row(kmsg.WriteShareGroupState, 0, 1, h.handleState),
		row(kmsg.DeleteShareGroupState, 0, 0, h.handleState),
		row(kmsg.ReadShareGroupStateSummary, 0, 1, h.handleState),
		row(kmsg.DescribeShareGroupOffsets, 0, 1, h.handleDescribeOffsets),
		row(kmsg.AlterShareGroupOffsets, 0, 0, h.handleAlterOffsets),
		row(kmsg.DeleteShareGroupOffsets, 0, 0, h.handleDeleteOffsets),
	}
}

var errSharesOff = &sharepartition.Error{
	Code: kerr.UnsupportedVersion, Reason: "Share groups are disabled: the feature share.version is 0.",
}

// admit checks that the cluster has share groups and that the client may do op on a group.
func (h *Shares) admit(req *wire.Request, op acl.Operation, group *string) error {
	switch {
	case h.Image().Feature(metadata.ShareVersion) == 0:
		return errSharesOff
	case group == nil || len(*group) > kmeta.MaxPlainString:
		return invalidShareRequest("The group id is null or too long.")
	case !req.Allowed(op, acl.Group, *group):
		return kerr.GroupAuthorizationFailed
	}
	return nil
}

// admitMember is admit for the requests of a consumer.
func (h *Shares) admitMember(req *wire.Request, group, member *string) error {
	err := h.admit(req, acl.Read, group)
	if err == nil && (member == nil || *member == "" || utf8.RuneCountInString(*member) > 36) {
		return invalidShareRequest("The member id must have 1 to 36 characters.")
	}
	if err == nil {
		req.Client().UsedGroup(*group)
	}
	return err
}

func invalidShareRequest(reason string) error {
	return &sharepartition.Error{Code: kerr.InvalidRequest, Reason: reason}
}

// shareError returns the code and the message for an error, which may be nil.
func shareError(err error) (int16, *string) {
	if err == nil {
		return codeNone, nil
	}
	code, message := errorCode(err)
	if e, ok := errors.AsType[*sharepartition.Error](err); ok {
		message = e.Reason
	}
	return code, new(cmp.Or(message, kerr.TypedErrorForCode(code).Description))
}
