package node

import (
	"encoding/base64"
	"net/url"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A scramNode has the users ann and bob, whose password is pw.
type scramNode struct {
	*Node
	t *testing.T
}

func startScramNode(t *testing.T) scramNode {
	n := scramNode{startNode(t, withLogins("delegation.token.secret.key", "secret")...), t}
	n.setPassword(auth.ScramSHA256, "ann", "pw")
	n.setPassword(auth.ScramSHA256, "bob", "pw")
	return n
}

func (n scramNode) alter(user string, r *kmsg.AlterUserSCRAMCredentialsRequest) {
	n.t.Helper()
	if got := alterScram(n.t, n.Node, r); got != user+":0" {
		n.t.Fatalf("changing a credential: %s", got)
	}
}

func (n scramNode) setPassword(h *auth.ScramHash, user, password string) {
	n.t.Helper()
	r := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	r.Upsertions = append(r.Upsertions, upsertion(n.t, h, user, password))
	n.alter(user, r)
}

func (n scramNode) deleteCredential(h *auth.ScramHash, user string) {
	n.t.Helper()
	r := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	r.Deletions = append(r.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: user, Mechanism: h.Number})
	n.alter(user, r)
}

func (n scramNode) logIn(login scram.Auth) *peer.Conn {
	n.t.Helper()
	dialer := &peer.Dialer{SASL: login.AsSha256Mechanism()}
	conn, err := dialer.Connect(n.t.Context(), n.net.listenerNamed("SASL").bound.Addr().String())
	must.Succeed(n.t, err)
	n.t.Cleanup(conn.Close)
	return conn
}

// logInWithNewToken creates a token for the user of a connection.
func (n scramNode) logInWithNewToken(owner *peer.Conn) (_ *peer.Conn, hmac []byte) {
	n.t.Helper()
	token := must.Get(kmsg.NewPtrCreateDelegationTokenRequest().RequestWith(n.t.Context(), owner))
	must.Succeed(n.t, kerr.ErrorForCode(token.ErrorCode))
	return n.logIn(scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}), token.HMAC
}

// expectOpen checks that connections work.
func (n scramNode) expectOpen(conns ...*peer.Conn) {
	n.t.Helper()
	n.services.server.CloseWithdrawn() // so that no wrong close is still to come
	for _, conn := range conns {
		must.Get(kmsg.NewPtrMetadataRequest().RequestWith(n.t.Context(), conn))
	}
}

// awaitClosed sends nothing until the node has closed all connections but a number of them.
func (n scramNode) awaitClosed(closed *peer.Conn, remaining int) {
	n.t.Helper()
	for deadline := time.Now().Add(time.Minute); n.services.server.Connections() > remaining; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			n.t.Fatalf("%d connections are open, want %d", n.services.server.Connections(), remaining)
		}
	}
	if _, err := kmsg.NewPtrMetadataRequest().RequestWith(n.t.Context(), closed); err == nil {
		n.t.Fatal("the connection still works")
	}
}

func TestADeletionClosesTheUsersConnectionsAndANewPasswordNone(t *testing.T) {
	n := startScramNode(t)
	ann, bob := n.logIn(scram.Auth{User: "ann", Pass: "pw"}), n.logIn(scram.Auth{User: "bob", Pass: "pw"})
	annsToken, _ := n.logInWithNewToken(ann)
	bobsToken, _ := n.logInWithNewToken(bob)

	n.setPassword(auth.ScramSHA256, "ann", "new")
	n.setPassword(auth.ScramSHA512, "ann", "new")
	n.deleteCredential(auth.ScramSHA512, "ann")
	n.expectOpen(ann, annsToken, bob, bobsToken)

	n.deleteCredential(auth.ScramSHA256, "ann")
	n.awaitClosed(ann, 2)
	n.awaitClosed(annsToken, 2)
	n.expectOpen(bob, bobsToken)
}

func TestAUserCanDeleteItself(t *testing.T) {
	n := startScramNode(t)
	n.setPassword(auth.ScramSHA512, "ann", "pw")
	ann := n.logIn(scram.Auth{User: "ann", Pass: "pw"})
	for _, h := range []*auth.ScramHash{auth.ScramSHA256, auth.ScramSHA512} {
		r := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		r.Deletions = append(r.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: "ann", Mechanism: h.Number})
		must.Succeed(t, kerr.ErrorForCode(must.Get(r.RequestWith(t.Context(), ann)).Results[0].ErrorCode))
	}
	n.awaitClosed(ann, 0)
}

func TestADeletionEndsTheTokensThatTheUserRequestedForOthers(t *testing.T) {
	n := startScramNode(t)
	r := kmsg.NewPtrCreateDelegationTokenRequest()
	r.OwnerPrincipalType, r.OwnerPrincipalName = new(auth.UserType), new("bob")
	token := must.Get(r.RequestWith(t.Context(), n.logIn(scram.Auth{User: "ann", Pass: "pw"})))
	must.Succeed(t, kerr.ErrorForCode(token.ErrorCode))
	conn := n.logIn(scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true})
	n.deleteCredential(auth.ScramSHA256, "ann")
	n.awaitClosed(conn, 0)
}

func TestAUserWhoIsCreatedAgainAtOnceLosesTheConnections(t *testing.T) {
	n := startScramNode(t)
	ann := n.logIn(scram.Auth{User: "ann", Pass: "pw"})
	again := *n.net.committed().ScramCredential("ann", auth.ScramSHA256.Number)
	again.StoredKey = make([]byte, auth.ScramSHA256.Size)
	writeMetadata(t, n.Node, &kmeta.RemoveUserScramCredentialRecord{Name: "ann", Mechanism: again.Mechanism}, &again)
	n.awaitClosed(ann, 0)
}

func TestATokenThatIsDeletedOrExpiresLosesItsConnections(t *testing.T) {
	n := startScramNode(t)
	ann := n.logIn(scram.Auth{User: "ann", Pass: "pw"})
	for _, periodMs := range []int64{-1, 0, 300} {
		conn, hmac := n.logInWithNewToken(ann)
		expire := &kmsg.ExpireDelegationTokenRequest{HMAC: hmac, ExpiryPeriodMillis: periodMs}
		must.Succeed(t, kerr.ErrorForCode(must.Get(expire.RequestWith(t.Context(), ann)).ErrorCode))
		n.awaitClosed(conn, 1)
	}
	n.expectOpen(ann)
}

func TestTheListOfClientsCountsConnectionsFromBeforeANewPassword(t *testing.T) {
	n := startScramNode(t)
	bob := n.logIn(scram.Auth{User: "bob", Pass: "pw"})
	before := n.logIn(scram.Auth{User: "ann", Pass: "pw"})
	token, _ := n.logInWithNewToken(before)
	n.setPassword(auth.ScramSHA256, "ann", "new")
	n.setPassword(auth.ScramSHA512, "bob", "for another mechanism")
	n.expectOpen(bob, before, token, n.logIn(scram.Auth{User: "ann", Pass: "new"}))
	report := must.Get(n.services.admin.Clients(t.Context(), url.Values{"search": {"old password"}}))
	if rows := report.Clients; len(rows) != 1 || rows[0].User != "ann" || rows[0].Connections != 3 || rows[0].OldPassword != 1 {
		t.Errorf("%+v", rows)
	}
}
