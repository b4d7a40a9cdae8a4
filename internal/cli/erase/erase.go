package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/erase/eraseclient"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
)

const about = `Removes every record that has one of the keys, up to the present end of the topic, from all replicas and the remote store.
All other records keep their offsets. It shows the count and asks. It then scans every copy again, and exits with 0 only if
none in this cluster has such a record. It names the standbys and backups that it knows of, and does not wait for them.
A key also matches by its decoded form, such as an Avro string or a number, as in quire consume.
It also erases from the topics that have copies: repartitioned and renamed ones, and dead letters.
It needs Delete on these topics. If the topic has keys that are not text, it also needs Read, or --key-format hex or base64.`

const example = `  quire erase --topic orders --key customer-17
  quire erase --topic orders --keys-file keys.txt --yes
  quire erase status`

// An invocation is what the commands share.
type invocation struct {
	*cobra.Command
	env        command.Env
	connection *connect.Connection
	timeout    *time.Duration
}

func newInvocation(env command.Env, c *cobra.Command) *invocation {
	timeout := command.DurationFlag(c.Flags(), "timeout", time.Hour, "end the command after this `DURATION`; the brokers go on")
	return &invocation{c, env, connect.Flags(c.Flags()), timeout}
}

func (v *invocation) run(work func(context.Context, *cluster) error) error {
	v.connection.WaitFor(*v.timeout)
	return v.connection.Run(func(ctx context.Context, a *client.Admin) error {
		c, err := openCluster(ctx, v.env, a)
		if err != nil {
			return err
		}
		defer c.close()
		if err = work(ctx, c); errors.Is(err, eraseclient.ErrScanTimeout) {
			err = fmt.Errorf("%w; --timeout allows more", err)
		}
		return err
	})
}

var errUnfinished = &command.ExitError{Code: command.ExitFailure}

// An eraseCommand is one run of quire erase.
type eraseCommand struct {
	*invocation
	*cluster
	keyList
	topic                  string
	registryURL            *string
	forms                  []eraseclient.Form // of the keys, in the order of the request's digests
	undecoded              error              // see eraseclient.KeySearch
	tombstone, dryRun, yes bool
	isCopy                 bool      // see topicCopy
	inOriginal             []bool    // by key: the command's own topic has it
	found                  int64     // records, by the leaders' count
	countedAll             bool      // found lacks no partition
	out                    io.Writer // for all but the report
}

// Command is `quire erase`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "erase --topic TOPIC (--key KEY... | --keys-file FILE) [--tombstone] [--dry-run] [--yes]",
		Short:   "remove the records of some keys from every copy of a topic",
		Long:    about,
		Example: example,
		// An unexpected word is not printed, since it may be a key.
		Args: command.ArgsOr(cobra.NoArgs, "unexpected word: give the topic with --topic and each key with --key"),
	}
	c.AddCommand(status(env), forget(env), strays(env))
	e := &eraseCommand{invocation: newInvocation(env, c), keyList: keyList{seen: map[string]bool{}}, out: env.Stdout}
	topics := e.Flags().StringArray("topic", nil, "the `TOPIC` to erase from")
	keys := e.Flags().StringArray("key", nil, "erase this `KEY`; repeat it for more")
	file := e.Flags().String("keys-file", "", "erase the keys in this `FILE`, one on each line; - is standard input")
	e.Flags().StringVar(&e.format, "key-format", "text", "the `FORMAT` of the keys: text, hex or base64")
	command.Offer(e.Flags(), "key-format", "text", "hex", "base64")
	e.Flags().BoolVar(&e.tombstone, "tombstone", false,
		"on a compacted topic, then write a tombstone for each key that was found; it holds the key")
	e.registryURL = connect.RegistryFlag(e.Flags())
	e.Flags().BoolVar(&e.dryRun, "dry-run", false, "only count the records")
	yes, asJSON := command.YesFlag(e.Command), command.JSONFlag(e.Command)
	e.RunE = func(_ *cobra.Command, _ []string) error {
		switch {
		case len(*topics) == 0 || (*topics)[0] == "":
			return command.Usagef("expected --topic")
		case len(*topics) > 1:
			return command.Usagef("expected one --topic: run the command once for each topic")
		case len(*keys) == 0 && *file == "":
			return command.Usagef("expected --key or --keys-file")
		case keyFormats[e.format] == nil:
			return command.Usagef("--key-format: expected text, hex or base64")
		case *asJSON && e.dryRun:
			return command.Usagef("--dry-run has no report for --json to print")
		}
		e.topic = (*topics)[0]
		for i, text := range *keys {
			if err := e.add(text, fmt.Sprint("--key number ", i+1)); err != nil {
				return command.Usagef("%v", err)
			}
		}
		if *file != "" {
			if err := e.addFile(*file, env.Stdin); err != nil {
				return err
			}
		}
		e.yes = *yes
		if *asJSON {
			e.out = env.Stderr
		}
		return e.run(func(ctx context.Context, c *cluster) error {
			e.cluster = c
			reports, err := e.erase(ctx)
			if len(reports) == 0 {
				return err
			}
			c.nameTables(ctx, reports, nil)
			return cmp.Or(printReports(env, reports, *asJSON), err, finished(reports...))
		})
	}
	return e.Command
}

// erase returns the reports of the topic and of its copies, if the request was made.
func (e *eraseCommand) erase(ctx context.Context) ([]*eraseclient.Report, error) {
	for i, k := range e.keys {
		e.forms = append(e.forms, eraseclient.Form{Bytes: k.bytes, Key: i})
	}
	r, err := e.newRequest(ctx)
	if err != nil {
		return nil, err
	}
	compacted, err := e.compacted(ctx)
	if err != nil {
		return nil, err
	}
	e.SayLost()
	tombstones, err := e.count(ctx, r)
	if err == nil && e.dryRun && !e.countedAll {
		err = errors.New("the count is incomplete, so the topic may have more such records")
	}
	if err != nil {
		return nil, err
	}
	copies, leftOut := e.planCopies(ctx, r.TopicID)
	if e.dryRun {
		return nil, leftOut
	}
	question := fmt.Sprintf("Erase %s from topic %s%s on %s? This cannot be undone.",
		command.Count(int64(len(e.keys)), "key"), e.topic, andCopies(copies), e.admin.Address())
	if err := command.Confirm(ctx, e.env, question, e.yes); err != nil {
		return nil, err
	}
	if compacted && !e.tombstone && len(tombstones) > 0 {
		const offer = "The topic is compacted. A tombstone tells its consumers to drop their copy, but holds the key until delete.retention.ms has passed."
		if e.yes {
			fmt.Fprintln(e.out, offer+" --tombstone would have written one.")
		} else {
			e.tombstone = command.Confirm(ctx, e.env, offer+" Write tombstones?", false) == nil
		}
	}
	if e.tombstone {
		if err := e.checkTombstones(ctx, r, tombstones); err != nil {
			return nil, err
		}
	}
	if err := e.Submit(ctx, r, false); err != nil {
		return nil, err
	}
	fmt.Fprintf(e.out, "Request %s is stored.\n", r.ID)
	var unwritten error
	if e.tombstone {
		unwritten = e.writeTombstones(ctx, tombstones)
	}
	reports, unerased := e.eraseCopies(ctx, r, copies)
	report, err := e.Report(ctx, summaryOf(r), e.connection.WaitEnd(ctx))
	if err != nil {
		err = fmt.Errorf("%w; the brokers go on: check with quire erase status --topic %s", err, e.topic)
	}
	if report != nil {
		reports = slices.Insert(reports, 0, report)
	}
	if report != nil && e.countedAll {
		report.Found = &e.found
	}
	return reports, errors.Join(unwritten, leftOut, unerased, err)
}

func (e *eraseCommand) newRequest(ctx context.Context) (*erasedkeys.Request, error) {
	var keys [][]byte
	for _, f := range e.forms {
		keys = append(keys, f.Bytes)
	}
	return e.NewRequest(ctx, e.topic, keys)
}

// countAllForms is Count, after it has added the encoded forms of the keys to the request.
func (e *eraseCommand) countAllForms(ctx context.Context, r *erasedkeys.Request) (map[int32]erase.Copy, int, error) {
	counted, partitions, err := e.Count(ctx, r, e.connection.WaitEnd(ctx))
	if err != nil || !eraseclient.HasEncodedKeys(counted) || e.format != "text" {
		return counted, partitions, err
	}
	search, err := e.findEncoded(ctx)
	if err != nil {
		return nil, 0, err
	}
	e.undecoded = search.Undecoded
	if len(search.Forms) == 0 {
		return counted, partitions, nil
	}
	e.forms = append(e.forms, search.Forms...)
	extended, err := e.newRequest(ctx)
	if err != nil {
		return nil, 0, err
	}
	*r = *extended
	return e.Count(ctx, r, e.connection.WaitEnd(ctx))
}

// compacted is false if the user may not read the topic's configs, unless --tombstone is given.
func (e *eraseCommand) compacted(ctx context.Context) (bool, error) {
	configs, err := e.admin.Configs(ctx, kmsg.ConfigResourceTypeTopic, e.topic)
	if client.IsDenied(err) {
		return e.tombstone, nil
	}
	compacted := slices.ContainsFunc(configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
		return c.Name == "cleanup.policy" && c.Value != nil && strings.Contains(*c.Value, "compact")
	})
	if err == nil && e.tombstone && !compacted {
		return false, fmt.Errorf("topic %s is not compacted, so a tombstone would only write the key again: leave out --tombstone", e.topic)
	}
	return compacted, err
}

// count prints how many records have the keys, and returns a tombstone for each partition and key among them.
func (e *eraseCommand) count(ctx context.Context, r *erasedkeys.Request) (tombstones []tombstone, _ error) {
	counted, partitions, err := e.countAllForms(ctx, r)
	if err != nil {
		return nil, err
	}
	byDigest := map[erasedkeys.Digest]eraseclient.Form{}
	for i, f := range e.forms {
		byDigest[erasedkeys.Digest(r.Digests[i*erasedkeys.DigestSize:])] = f
	}
	whole, found := len(counted) >= partitions, make([]bool, len(e.keys))
	for _, c := range counted {
		e.found += c.Records
		if c.Error != "" {
			whole = false
			fmt.Fprintf(e.env.Stderr, "Warning: the leader could not read all of partition %d: %s\n",
				c.Partition, command.Printable(c.Error))
		}
		for digest, keySchema := range c.FoundKeys {
			if f, known := byDigest[digest]; known {
				t := tombstone{erase.Tombstone{Key: f.Bytes, KeySchema: keySchema}, c.Partition}
				found[f.Key], tombstones = true, append(tombstones, t)
			}
		}
	}
	e.countedAll = whole
	if !e.isCopy {
		e.inOriginal = found
	}
	foundNowhere := func(f eraseclient.Form) bool { return !found[f.Key] && !e.inOriginal[f.Key] }
	if e.undecoded != nil && slices.ContainsFunc(e.forms, foundNowhere) {
		return nil, fmt.Errorf("nothing was erased, because a key was not found, and some keys of the topic could not be decoded: %w. "+
			"Name their registry with --schema-registry, "+byBytesAdvice, e.undecoded)
	}
	if err := e.checkShape(found); err != nil && !e.isCopy { // a copy need not have any of the keys
		return nil, err
	}
	fmt.Fprintf(e.out, "Topic %s has %s with %s.\n", e.topic, command.Count(e.found, "record"), map[bool]string{true: "that key", false: "those keys"}[len(e.keys) == 1])
	if len(counted) < partitions {
		fmt.Fprintf(e.out, "Not counted, for lack of a leader: %s.\n", command.Count(int64(partitions-len(counted)), "partition"))
	}
	if !whole && e.tombstone && !e.dryRun { // after the erasure, nothing tells which partitions had a key
		return nil, errors.New("tombstones would be missing for what was not counted, so nothing was erased: try again later, or leave out --tombstone")
	}
	var missing []string
	for i, k := range e.keys {
		if !found[i] {
			missing = append(missing, k.origin)
		}
	}
	if n := len(missing); n > 0 && len(e.keys) > 1 {
		if n > 5 {
			missing = append(missing[:5], "and more")
		}
		fmt.Fprintf(e.out, "No record has %d of the %d keys: %s.\n", n, len(e.keys), strings.Join(missing, ", "))
	}
	return tombstones, nil
}
