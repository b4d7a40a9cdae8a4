package acls

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

var delegationTokensPurpose = jopt.Purpose{
	Help:        "Issue and manage delegation tokens.",
	NoArguments: "This tool helps to create, renew, expire, or describe delegation tokens.",
}

func delegationTokensParser() *jopt.Parser {
	return jopt.New(
		jopt.Option{Name: "bootstrap-server", Arg: jopt.RequiredArg, Help: toolclient.ServerHelp + " Required."},
		jopt.Option{Name: "command-config", Arg: jopt.RequiredArg,
			Help: toolclient.ConfigHelp + " Required: tokens need an authenticated connection."},
		jopt.Option{Name: "create", Help: "Issue a token. Needs --max-life-time-period."},
		jopt.Option{Name: "renew", Help: "Extend a token. Needs --hmac and --renew-time-period."},
		jopt.Option{Name: "expire", Help: "Change when a token expires. Needs --hmac and --expiry-time-period."},
		jopt.Option{Name: "describe", Help: "Show the tokens that you may see, or those of --owner-principal."},
		jopt.Option{Name: "owner-principal", Arg: jopt.OptionalArg,
			Help: "The owner, such as User:alice: of the new token (by default you), or of the tokens to describe."},
		jopt.Option{Name: "renewer-principal", Arg: jopt.OptionalArg,
			Help: "With --create: who else may renew the token, such as User:bob. Repeatable."},
		jopt.Option{Name: "max-life-time-period", Arg: jopt.OptionalArg, Type: "Long",
			Help: "Milliseconds after which no renewal keeps the token valid; -1 takes the broker's " +
				"delegation.token.max.lifetime.ms."},
		jopt.Option{Name: "renew-time-period", Arg: jopt.OptionalArg, Type: "Long",
			Help: "Milliseconds from now that the token stays valid; -1 takes the broker's delegation.token.expiry.time.ms."},
		jopt.Option{Name: "expiry-time-period", Arg: jopt.OptionalArg, Type: "Long",
			Help: "Milliseconds from now until the token expires; -1 ends it at once."},
		jopt.Option{Name: "hmac", Arg: jopt.OptionalArg, Help: "The token's HMAC in base64, as --create prints it."},
	)
}

// DelegationTokens is kafka-delegation-tokens.
func DelegationTokens(env command.Env, args []string) int {
	ctx := context.Background()
	return jopt.Exit(env, delegationTokens(ctx, env, args))
}

func delegationTokens(ctx context.Context, env command.Env, args []string) error {
	set, err := delegationTokensParser().ParseCommand(env, args, delegationTokensPurpose)
	if err != nil {
		return err
	}
	if err := checkDelegationTokens(set); err != nil {
		return err
	}
	admin, err := toolclient.AdminFromFlags(env, set, "adminclient-1")
	if err != nil {
		return err
	}
	defer admin.Close()
	switch {
	case set.Has("create"):
		return createToken(ctx, admin, env, set)
	case set.Has("renew"):
		return renewToken(ctx, admin, env, set)
	case set.Has("expire"):
		return expireToken(ctx, admin, env, set)
	}
	return describeTokens(ctx, admin, env, set)
}

func checkDelegationTokens(set *jopt.OptionSet) error {
	if err := set.Require("bootstrap-server", "command-config"); err != nil {
		return err
	}
	if set.CountOf("create", "renew", "expire", "describe") != 1 {
		return set.Parser.Usage("Command must include exactly one action: --create, --renew, --expire or --describe")
	}
	for _, row := range [][]string{{"create", "max-life-time-period"}, {"renew", "hmac", "renew-time-period"}, {"expire", "hmac", "expiry-time-period"}} {
		if set.Has(row[0]) {
			if err := set.Require(row[1:]...); err != nil {
				return err
			}
		}
	}
	for _, row := range [][]string{
		{"create", "hmac", "renew-time-period", "expiry-time-period"},
		{"renew", "renewer-principal", "max-life-time-period", "expiry-time-period", "owner-principal"},
		{"expire", "renewer-principal", "max-life-time-period", "renew-time-period", "owner-principal"},
		{"describe", "renewer-principal", "hmac", "renew-time-period", "expiry-time-period", "max-life-time-period"},
	} {
		if err := set.Conflict(row[0], row[1:]...); err != nil {
			return err
		}
	}
	return nil
}

// A tokenPrincipal is a principal's type and name.
type tokenPrincipal struct{ kind, name string }

func (p tokenPrincipal) String() string { return p.kind + ":" + p.name }

func tokenPrincipals(set *jopt.OptionSet, option string) ([]tokenPrincipal, error) {
	var all []tokenPrincipal
	for _, text := range set.All(option) {
		kind, name, ok := strings.Cut(strings.TrimSpace(text), ":")
		if !ok {
			return nil, javacompat.Throw(javacompat.IllegalArgument, "expected a string in format principalType:principalName but got "+text)
		}
		all = append(all, tokenPrincipal{kind, name})
	}
	return all, nil
}

func principalList(all []tokenPrincipal) string {
	texts := make([]string, len(all))
	for i, p := range all {
		texts[i] = p.String()
	}
	return "[" + strings.Join(texts, ", ") + "]"
}

// tokenNumber reads a required number. A value that is not a number counts as missing, as in jopt for an option whose value is
// optional.
func tokenNumber(set *jopt.OptionSet, option string) (int64, error) {
	n, ok, err := set.Number(option)
	if err == nil && !ok {
		err = javacompat.Throw("java.lang.NullPointerException", `Cannot invoke "java.lang.Long.longValue()" because the return value of "joptsimple.OptionSet.valueOf(joptsimple.OptionSpec)" is null`)
	}
	return n, err
}

// A delegationToken has the fields of a token that are printed.
type delegationToken struct {
	id               string
	hmac             []byte
	owner, requester tokenPrincipal
	renewers         []tokenPrincipal
	issued           int64
	expires, ends    int64
}

func printTokens(env command.Env, tokens ...delegationToken) {
	line := func(cells ...any) {
		fmt.Fprintf(env.Stdout, "\n%-15s %-30s %-15s %-15s %-25s %-15s %-15s %-15s\n", cells...)
	}
	when := func(ms int64) string { return time.UnixMilli(ms).Format("2006-01-02T15:04") }
	fmt.Fprintf(env.Stdout, "%-15s %-30s %-15s %-15s %-25s %-15s %-15s %-15s\n", "TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE", "MAXDATE")
	for _, t := range tokens {
		line(t.id, base64.StdEncoding.EncodeToString(t.hmac), t.owner, t.requester, principalList(t.renewers), when(t.issued), when(t.expires), when(t.ends))
	}
}

func createToken(ctx context.Context, a *client.Admin, env command.Env, set *jopt.OptionSet) error {
	renewers, err := tokenPrincipals(set, "renewer-principal")
	if err != nil {
		return err
	}
	life, err := tokenNumber(set, "max-life-time-period")
	if err != nil {
		return err
	}
	fmt.Fprintf(env.Stdout, "Calling create token operation with renewers :%s , max-life-time-period :%d\n", principalList(renewers), life)
	owners, err := tokenPrincipals(set, "owner-principal")
	if err != nil {
		return err
	}
	req := kmsg.NewPtrCreateDelegationTokenRequest()
	req.MaxLifetimeMillis = life
	if len(owners) > 0 {
		req.OwnerPrincipalType, req.OwnerPrincipalName = &owners[0].kind, &owners[0].name
	}
	for _, r := range renewers {
		renewer := kmsg.NewCreateDelegationTokenRequestRenewer()
		renewer.PrincipalType, renewer.PrincipalName = r.kind, r.name
		req.Renewers = append(req.Renewers, renewer)
	}
	resp, err := client.Call[*kmsg.CreateDelegationTokenResponse](ctx, a, "createDelegationToken", req)
	if err == nil {
		err = client.BrokerError(resp.ErrorCode, nil)
	}
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	fmt.Fprintf(env.Stdout, "Created delegation token with tokenId : %s\n\n", resp.TokenID)
	printTokens(env, delegationToken{resp.TokenID, resp.HMAC, tokenPrincipal{resp.PrincipalType, resp.PrincipalName},
		tokenPrincipal{resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName}, renewers, resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp})
	return nil
}

// tokenHMAC reads --hmac, with the errors of Java's decoder.
func tokenHMAC(text string) ([]byte, error) {
	hmac, err := base64.StdEncoding.DecodeString(text)
	if err == nil {
		return hmac, nil
	}
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
	body := strings.TrimRight(text, "=")
	bad := strings.IndexFunc(body, func(c rune) bool { return !strings.ContainsRune(alphabet, c) })
	switch {
	case len(text) == 1:
		return nil, javacompat.Throw(javacompat.IllegalArgument, "Input byte[] should at least have 2 bytes for base64 bytes")
	case bad >= 0:
		return nil, javacompat.Throw(javacompat.IllegalArgument, fmt.Sprintf("Illegal base64 character %x", body[bad]))
	case len(body) == len(text) && len(body)%4 > 1:
		return base64.RawStdEncoding.DecodeString(text) // Java accepts base64 without padding
	case len(body)%4 == 1:
		return nil, javacompat.Throw(javacompat.IllegalArgument, "Last unit does not have enough valid bits")
	}
	return nil, javacompat.Throw(javacompat.IllegalArgument, "Input byte array has wrong 4-byte ending unit")
}

func renewToken(ctx context.Context, a *client.Admin, env command.Env, set *jopt.OptionSet) error {
	text, _, err := set.Text("hmac")
	if err != nil {
		return err
	}
	period, err := tokenNumber(set, "renew-time-period")
	if err != nil {
		return err
	}
	fmt.Fprintf(env.Stdout, "Calling renew token operation with hmac :%s , renew-time-period :%d\n", text, period)
	hmac, err := tokenHMAC(text)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrRenewDelegationTokenRequest()
	req.HMAC, req.RenewTimeMillis = hmac, period
	resp, err := client.Call[*kmsg.RenewDelegationTokenResponse](ctx, a, "renewDelegationToken", req)
	if err == nil {
		err = client.BrokerError(resp.ErrorCode, nil)
	}
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	fmt.Fprintf(env.Stdout, "Completed renew operation. New expiry date : %s\n", time.UnixMilli(resp.ExpiryTimestamp).Format("2006-01-02T15:04"))
	return nil
}

func expireToken(ctx context.Context, a *client.Admin, env command.Env, set *jopt.OptionSet) error {
	text, _, err := set.Text("hmac")
	if err != nil {
		return err
	}
	period, err := tokenNumber(set, "expiry-time-period")
	if err != nil {
		return err
	}
	fmt.Fprintf(env.Stdout, "Calling expire token operation with hmac :%s , expire-time-period :%d\n", text, period)
	hmac, err := tokenHMAC(text)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrExpireDelegationTokenRequest()
	req.HMAC, req.ExpiryPeriodMillis = hmac, period
	resp, err := client.Call[*kmsg.ExpireDelegationTokenResponse](ctx, a, "expireDelegationToken", req)
	if err == nil {
		err = client.BrokerError(resp.ErrorCode, nil)
	}
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	fmt.Fprintf(env.Stdout, "Completed expire operation. New expiry date : %s\n", time.UnixMilli(resp.ExpiryTimestamp).Format("2006-01-02T15:04"))
	return nil
}

func describeTokens(ctx context.Context, a *client.Admin, env command.Env, set *jopt.OptionSet) error {
	owners, err := tokenPrincipals(set, "owner-principal")
	if err != nil {
		return err
	}
	req := kmsg.NewPtrDescribeDelegationTokenRequest()
	req.Owners = []kmsg.DescribeDelegationTokenRequestOwner{} // an empty list selects no owner; nil would select all
	if len(owners) == 0 {
		fmt.Fprintln(env.Stdout, "Calling describe token operation for current user.")
	} else {
		fmt.Fprintf(env.Stdout, "Calling describe token operation for owners: %s\n", principalList(owners))
	}
	for _, o := range owners {
		owner := kmsg.NewDescribeDelegationTokenRequestOwner()
		owner.PrincipalType, owner.PrincipalName = o.kind, o.name
		req.Owners = append(req.Owners, owner)
	}
	resp, err := client.Call[*kmsg.DescribeDelegationTokenResponse](ctx, a, "describeDelegationToken", req)
	if err == nil {
		err = client.BrokerError(resp.ErrorCode, nil)
	}
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	var tokens []delegationToken
	for _, d := range resp.TokenDetails {
		t := delegationToken{d.TokenID, d.HMAC, tokenPrincipal{d.PrincipalType, d.PrincipalName}, tokenPrincipal{d.TokenRequesterPrincipalType, d.TokenRequesterPrincipalName},
			nil, d.IssueTimestamp, d.ExpiryTimestamp, d.MaxTimestamp}
		for _, r := range d.Renewers {
			t.renewers = append(t.renewers, tokenPrincipal{r.PrincipalType, r.PrincipalName})
		}
		tokens = append(tokens, t)
	}
	fmt.Fprintf(env.Stdout, "Total number of tokens : %d\n", len(tokens))
	printTokens(env, tokens...)
	return nil
}
