package controller

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/auth"
)

// levelScram is 3.5-IV2, the first metadata.version with SCRAM credentials.
const levelScram int16 = 11

// scramBytesMax bounds a salt and a salted password, because each login uses them. Real ones have at most 64 bytes.
const scramBytesMax = 1024

// A scramChange is the deletion or the upsertion for one user in an AlterUserScramCredentials request.
type scramChange struct {
	user      string
	mechanism int8
	remove    bool
	upsert    *kmsg.AlterUserSCRAMCredentialsRequestUpsertion
	repeated  bool // the request has another change for the user, perhaps of another mechanism
	err       error
}

// AlterScramCredentials sets and removes credentials. Each user is validated separately, and the valid changes are written as one batch.
func (c *Controller) AlterScramCredentials(
	ctx context.Context, r *kmsg.AlterUserSCRAMCredentialsRequest,
) *kmsg.AlterUserSCRAMCredentialsResponse {
	var changes []*scramChange
	byUser := map[string]*scramChange{}
	add := func(ch scramChange) {
		if first := byUser[ch.user]; first != nil {
			first.repeated = true
			return
		}
		byUser[ch.user] = &ch
		changes = append(changes, &ch)
	}
	for i := range r.Deletions {
		d := &r.Deletions[i]
		add(scramChange{user: strings.Clone(d.Name), mechanism: d.Mechanism, remove: true})
	}
	for i := range r.Upsertions {
		u := &r.Upsertions[i]
		add(scramChange{user: strings.Clone(u.Name), mechanism: u.Mechanism, upsert: u})
	}
	err := c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		var recs []kmeta.Record
		for _, ch := range changes {
			var rec kmeta.Record
			if rec, ch.err = decideScram(d.img, ch); ch.err == nil {
				recs = append(recs, rec)
			}
		}
		// The tokens go first, in case a crash interrupts a change of several batches.
		return append(tokensOfDeletedUsers(d.img, changes), recs...), nil
	})
	resp := r.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	for _, ch := range changes {
		ch.err = cmp.Or(err, ch.err)
		out := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		out.User = ch.user
		out.ErrorCode, out.ErrorMessage = codeAndMessage(ch.err)
		resp.Results = append(resp.Results, out)
	}
	return resp
}

// tokensOfDeletedUsers removes the delegation tokens that the users who lose their last credential own or have requested for others.
// They could otherwise log in with those.
func tokensOfDeletedUsers(img *metadata.Image, changes []*scramChange) (removals []kmeta.Record) {
	deleted := map[string]bool{}
	for _, ch := range changes {
		if ch.remove && ch.err == nil && img.ScramMechanismCount(ch.user) == 1 {
			deleted[auth.User(ch.user).String()] = true
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	for t := range img.DelegationTokens() {
		if deleted[t.Owner] || deleted[t.Requester] {
			removals = append(removals, &kmeta.RemoveDelegationTokenRecord{TokenID: t.TokenID})
		}
	}
	return removals
}

// checkScram refuses a change that is invalid whatever the cluster's state is.
func checkScram(ch *scramChange) error {
	switch {
	case ch.user == "":
		return refuse(kerr.UnacceptableCredential, "Username must not be empty")
	case auth.ScramByNumber(ch.mechanism) == nil:
		return refuse(kerr.UnsupportedSaslMechanism, "Unknown SCRAM mechanism")
	case ch.remove:
		return nil
	case ch.upsert.Iterations < auth.IterationsMin:
		return refuse(kerr.UnacceptableCredential, "Too few iterations")
	case ch.upsert.Iterations > auth.IterationsMax:
		return refuse(kerr.UnacceptableCredential, "Too many iterations")
	case len(ch.upsert.Salt) == 0 || (len(ch.upsert.SaltedPassword) == 0 && restoredKeys(ch.upsert) == nil):
		return refuse(kerr.UnacceptableCredential, "Salt and salted password must not be empty")
	case len(ch.upsert.Salt) > scramBytesMax || len(ch.upsert.SaltedPassword) > scramBytesMax:
		return refuse(kerr.UnacceptableCredential, "Salt or salted password too long")
	}
	return nil
}

func decideScram(img *metadata.Image, ch *scramChange) (kmeta.Record, error) {
	if img.MetadataVersion() < levelScram {
		return nil, refuse(kerr.UnsupportedVersion, "SCRAM credentials need metadata.version 3.5-IV2 or higher.")
	}
	switch err := checkScram(ch); {
	case err != nil:
		return nil, err
	case ch.remove && img.ScramCredential(ch.user, ch.mechanism) == nil:
		return nil, refuse(kerr.ResourceNotFound, "Attempt to delete a user credential that does not exist")
	case ch.repeated:
		return nil, refuse(kerr.DuplicateResource, "A user credential cannot be altered twice in the same request")
	case ch.remove:
		return &kmeta.RemoveUserScramCredentialRecord{Name: ch.user, Mechanism: ch.mechanism}, nil
	}
	stored, server := auth.ScramByNumber(ch.mechanism).Keys(ch.upsert.SaltedPassword)
	if keys := restoredKeys(ch.upsert); keys != nil {
		stored, server = keys[:len(stored):len(stored)], keys[len(stored):]
	}
	return &kmeta.UserScramCredentialRecord{
		Name: ch.user, Mechanism: ch.mechanism, Salt: slices.Clone(ch.upsert.Salt), // it points into the request's buffer
		StoredKey: stored, ServerKey: server, Iterations: ch.upsert.Iterations,
	}, nil
}

// DescribeScramCredentials lists the mechanisms for which users have credentials. A request without users describes all users.
func DescribeScramCredentials(img *metadata.Image, r *kmsg.DescribeUserSCRAMCredentialsRequest) *kmsg.DescribeUserSCRAMCredentialsResponse {
	resp := r.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	// The image yields the credentials sorted by user, and then by mechanism.
	known := map[string]int{}
	var all []kmsg.DescribeUserSCRAMCredentialsResponseResult
	for c := range img.ScramCredentials() {
		at, ok := known[c.Name]
		if !ok {
			at = len(all)
			known[c.Name] = at
			out := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
			out.User = c.Name
			all = append(all, out)
		}
		info := kmsg.NewDescribeUserSCRAMCredentialsResponseResultCredentialInfo()
		info.Mechanism, info.Iterations = c.Mechanism, c.Iterations
		all[at].CredentialInfos = append(all[at].CredentialInfos, info)
	}
	if len(r.Users) == 0 {
		resp.Results = all
		return resp
	}
	timesListed := map[string]int{}
	for _, u := range r.Users {
		timesListed[u.Name]++
		if timesListed[u.Name] > 1 {
			continue
		}
		out := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
		out.User = strings.Clone(u.Name)
		resp.Results = append(resp.Results, out)
	}
	for i := range resp.Results {
		out := &resp.Results[i]
		at, ok := known[out.User]
		switch {
		case timesListed[out.User] > 1:
			const message = "Cannot describe SCRAM credentials for the same user twice in a single request: "
			out.ErrorCode, out.ErrorMessage = codeAndMessage(refuse(kerr.DuplicateResource, message+out.User))
		case !ok:
			const message = "Attempt to describe a user credential that does not exist: "
			out.ErrorCode, out.ErrorMessage = codeAndMessage(refuse(kerr.ResourceNotFound, message+out.User))
		default:
			out.CredentialInfos = all[at].CredentialInfos
		}
	}
	return resp
}
