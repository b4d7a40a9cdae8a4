package transfer

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
)

// A Credential names a SCRAM credential.
type Credential struct {
	User      string
	Mechanism int8
}

// Users lists the SCRAM credentials, without their keys.
func (c *Cluster) Users(ctx context.Context) (map[Credential]bool, error) {
	resp, err := client.AskAny[*kmsg.DescribeUserSCRAMCredentialsResponse](ctx, c.Direct, &kmsg.DescribeUserSCRAMCredentialsRequest{})
	if err != nil {
		return nil, err
	}
	all := map[Credential]bool{}
	for _, r := range resp.Results {
		for _, info := range r.CredentialInfos {
			all[Credential{r.User, info.Mechanism}] = true
		}
	}
	return all, ResponseError(resp.ErrorCode, resp.ErrorMessage, "listing the SCRAM users")
}

// AddUsers stores the keys that another cluster has given out.
func (c *Cluster) AddUsers(ctx context.Context, users []private.ScramCredential) error {
	for _, u := range users { // a request may name a user only once
		upsert := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: u.User, Mechanism: u.Mechanism, Iterations: u.Iterations, Salt: u.Salt,
		}
		upsert.UnknownTags.Set(private.ScramKeysTag, slices.Concat(u.StoredKey, u.ServerKey))
		req := &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{upsert}}
		if err := c.AnyBroker().AlterCredentials(ctx, req); err != nil {
			return RequestError(err, "restoring user %q", u.User)
		}
	}
	return nil
}

// DeleteUser removes a credential, which need not exist.
func (c *Cluster) DeleteUser(ctx context.Context, user Credential) error {
	deletions := []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: user.User, Mechanism: user.Mechanism}}
	err := c.AnyBroker().AlterCredentials(ctx, &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: deletions})
	if errors.Is(err, kerr.ResourceNotFound) {
		return nil
	}
	return RequestError(err, "removing user %q", user.User)
}
