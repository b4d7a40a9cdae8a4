package acls

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

var aclsPurpose = jopt.Purpose{
	Help:        "Add, remove and list ACLs.",
	NoArguments: "This tool helps to manage acls on kafka.",
}

func aclsParser() *jopt.Parser {
	return jopt.New(
		toolclient.ServerOption(""),
		jopt.Option{Name: "bootstrap-controller", Arg: jopt.RequiredArg, ArgName: "host:port",
			Help: toolclient.ControllerHelp},
		jopt.Option{Name: "command-config", Arg: jopt.OptionalArg, ArgName: "file", Help: toolclient.ConfigHelp},
		jopt.Option{Name: "topic", Arg: jopt.RequiredArg, ArgName: "topic",
			Help: "A topic that the ACLs are for; '*' is every topic. Repeatable."},
		jopt.Option{Name: "cluster", Help: "The ACLs are for the cluster itself."},
		jopt.Option{Name: "group", Arg: jopt.RequiredArg, ArgName: "group",
			Help: "A group that the ACLs are for; '*' is every group. Repeatable."},
		jopt.Option{Name: "transactional-id", Arg: jopt.RequiredArg, ArgName: "transactional-id",
			Help: "A transactional id that the ACLs are for; '*' is every id. Repeatable."},
		jopt.Option{Name: "idempotent", Help: "With --producer: include IdempotentWrite on the cluster."},
		jopt.Option{Name: "delegation-token", Arg: jopt.RequiredArg, ArgName: "delegation-token",
			Help: "A token id that the ACLs are for; '*' is every token. Repeatable."},
		jopt.Option{Name: "resource-pattern-type", Arg: jopt.RequiredArg, Type: "ANY|MATCH|LITERAL|PREFIXED", Default: "LITERAL",
			Help: "How resource names are read: LITERAL is the exact name, PREFIXED every name that starts with it. --list and " +
				"--remove also take ANY (ACLs of either type with this name) and MATCH (every ACL that applies to this name, " +
				"wildcards and prefixes included, so --remove can affect other resources)."},
		jopt.Option{Name: "add", Help: "Create ACLs."},
		jopt.Option{Name: "remove", Help: "Delete ACLs, after asking. Without a principal, delete all ACLs of the resources."},
		jopt.Option{Name: "list", Help: "Show the ACLs of the named resources, or all ACLs."},
		jopt.Option{Name: "operation", Arg: jopt.RequiredArg, Default: "All",
			Help: "What to allow or deny. Repeatable. One of: " + strings.Join(manage.OperationNames[2:], ", ") + "."},
		jopt.Option{Name: "allow-principal", Arg: jopt.RequiredArg, ArgName: "allow-principal",
			Help: "Who is allowed, such as User:alice; 'User:*' is everyone. Repeatable."},
		jopt.Option{Name: "deny-principal", Arg: jopt.RequiredArg, ArgName: "deny-principal",
			Help: "Who is denied, such as User:bob. A denial wins over any ACL that allows. Repeatable."},
		jopt.Option{Name: "principal", Arg: jopt.OptionalArg, ArgName: "principal",
			Help: "With --list: show only the ACLs of this principal, such as User:alice. Repeatable."},
		jopt.Option{Name: "allow-host", Arg: jopt.RequiredArg, ArgName: "allow-host",
			Help: "Limit --allow-principal to this client address. Repeatable. By default, any address."},
		jopt.Option{Name: "deny-host", Arg: jopt.RequiredArg, ArgName: "deny-host",
			Help: "Limit --deny-principal to this client address. Repeatable. By default, any address."},
		jopt.Option{Name: "producer",
			Help: "Shorthand for what a producer needs: Write, Describe and Create on --topic, and Write and Describe on " +
				"--transactional-id."},
		jopt.Option{Name: "consumer", Help: "Shorthand for what a consumer needs: Read on --group, and Read and Describe on --topic."},
		jopt.Option{Name: "force", Help: "Remove without asking."},
		jopt.Option{Name: "user-principal", Arg: jopt.RequiredArg, ArgName: "user-principal",
			Help: "A user that the ACLs are for, with the operations CreateTokens and DescribeTokens. Repeatable."},
	)
}

// Run is kafka-acls.
func Run(env command.Env, args []string) int {
	ctx := context.Background()
	set, err := parseAcls(env, args)
	if err == nil {
		err = acls(ctx, env, set)
	}
	if err == nil {
		return 0
	}
	if code, ended := jopt.ExitOnUsage(env, err); ended {
		return code
	}
	e := javacompat.AsException(err)
	fmt.Fprintf(env.Stdout, "Error while executing ACL command: %s\n%s\n\n", e.Text(), e.Trace())
	return 1
}

func parseAcls(env command.Env, args []string) (*jopt.OptionSet, error) {
	parser := aclsParser()
	set, err := parser.ParseCommandOrUsage(env, args, aclsPurpose)
	if err != nil {
		return nil, err
	}
	switch servers, controllers := set.Has("bootstrap-server"), set.Has("bootstrap-controller"); {
	case servers && controllers:
		return nil, parser.Usage("Only one of --bootstrap-server or --bootstrap-controller must be specified")
	case !servers && !controllers:
		return nil, parser.Usage("One of --bootstrap-server or --bootstrap-controller must be specified")
	}
	if set.CountOf("list", "add", "remove") != 1 {
		return nil, parser.Usage("Command must include exactly one action: --list, --add, --remove. ")
	}
	for _, row := range [][]string{
		{"list", "producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"},
		{"producer", "operation", "deny-principal", "deny-host"},
		{"consumer", "operation", "deny-principal", "deny-host"},
	} {
		if err := set.Conflict(row[0], row[1:]...); err != nil {
			return nil, err
		}
	}
	namesProducerResource := set.Has("cluster") || set.Has("transactional-id")
	beyondConsumer := namesProducerResource && !set.Has("producer")
	switch {
	case set.Has("principal") && !set.Has("list"):
		return nil, parser.Usage("The --principal option is only available if --list is set")
	case set.Has("producer") && !set.Has("topic"):
		return nil, parser.Usage("With --producer you must specify a --topic")
	case set.Has("idempotent") && !set.Has("producer"):
		return nil, parser.Usage("The --idempotent option is only available if --producer is set")
	case set.Has("consumer") && (!set.Has("topic") || !set.Has("group") || beyondConsumer):
		return nil, parser.Usage("With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option should be specified.")
	}
	return set, nil
}

// patternText is a pattern as Java prints it.
func patternText(p client.ACLPattern) string {
	return fmt.Sprintf("ResourcePattern(resourceType=%s, name=%s, patternType=%s)", p.Type, p.Name, p.Pattern)
}

// entryText is an entry as Java prints it.
func entryText(e client.ACLEntry) string {
	return fmt.Sprintf("(principal=%s, host=%s, operation=%s, permissionType=%s)",
		e.Principal, e.Host, javacompat.ACLOperationName(e.Operation), e.Permission)
}

// aclRules are ACLs by resource, in order.
type aclRules struct {
	patterns []client.ACLPattern
	entries  map[client.ACLPattern][]client.ACLEntry
}

func (r *aclRules) add(p client.ACLPattern, entries ...client.ACLEntry) {
	if r.entries == nil {
		r.entries = map[client.ACLPattern][]client.ACLEntry{}
	}
	if _, ok := r.entries[p]; !ok {
		r.patterns = append(r.patterns, p)
		r.entries[p] = nil
	}
	for _, e := range entries {
		if !slices.Contains(r.entries[p], e) {
			r.entries[p] = append(r.entries[p], e)
		}
	}
}

// aclText formats entries as the tool prints them, one on each line.
func aclText(entries []client.ACLEntry) string {
	lines := make([]string, len(entries))
	for i, e := range entries {
		lines[i] = "\t" + entryText(e)
	}
	return strings.Join(lines, "\n")
}

// aclsCommand is one call of the tool, with its client.
type aclsCommand struct {
	*client.Admin
	env     command.Env
	set     *jopt.OptionSet
	pattern kmsg.ACLResourcePatternType
}

func acls(ctx context.Context, env command.Env, set *jopt.OptionSet) error {
	c := &aclsCommand{env: env, set: set}
	if set.Has("command-config") && len(set.All("command-config")) == 0 {
		fmt.Fprintln(env.Stdout, "Did not load any properties since the property file is not specified")
	}
	admin, err := toolclient.AdminOrControllerFromFlags(env, set, "adminclient-1")
	if err != nil {
		return err
	}
	defer admin.Close()
	c.Admin = admin
	text, _, err := set.Text("resource-pattern-type")
	if err != nil {
		return err
	}
	types := []string{"", "ANY", "MATCH", "LITERAL", "PREFIXED"}
	i := slices.IndexFunc(types, func(t string) bool { return t != "" && strings.EqualFold(t, text) })
	if i < 0 {
		return &jopt.Error{Class: "OptionArgumentConversionException", Message: fmt.Sprintf("Cannot parse argument '%s' of option resource-pattern-type", text)}
	}
	c.pattern = kmsg.ACLResourcePatternType(i)
	switch {
	case set.Has("add"):
		return c.add(ctx)
	case set.Has("remove"):
		return c.remove(ctx)
	}
	return c.list(ctx)
}

// resources returns the resources that the command line names.
func (c *aclsCommand) resources(must bool) ([]client.ACLPattern, error) {
	var found []client.ACLPattern
	add := func(typ kmsg.ACLResourceType, option string) {
		for _, name := range c.set.All(option) {
			p := client.ACLPattern{Type: typ, Name: strings.TrimSpace(name), Pattern: c.pattern}
			if !slices.Contains(found, p) {
				found = append(found, p)
			}
		}
	}
	add(kmsg.ACLResourceTypeTopic, "topic")
	if c.pattern == kmsg.ACLResourcePatternTypeLiteral && (c.set.Has("cluster") || c.set.Has("idempotent")) {
		found = append(found, client.ClusterPattern)
	}
	add(kmsg.ACLResourceTypeGroup, "group")
	add(kmsg.ACLResourceTypeTransactionalId, "transactional-id")
	add(kmsg.ACLResourceTypeDelegationToken, "delegation-token")
	add(kmsg.ACLResourceTypeUser, "user-principal")
	if len(found) == 0 && must {
		return nil, c.set.Parser.Usage("You must provide at least one resource: --topic <topic> or --cluster or --group <group> or --delegation-token <Delegation Token ID>")
	}
	return found, nil
}

// principals returns the values of an option.
func (c *aclsCommand) principals(option string) ([]string, error) {
	var all []string
	for _, text := range c.set.All(option) {
		text = strings.TrimSpace(text)
		if kind, _, ok := strings.Cut(text, ":"); !ok || kind == "" {
			return nil, javacompat.Throw(javacompat.IllegalArgument, "expected a string in format principalType:principalName but got "+text)
		}
		if !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	return all, nil
}

// rulesFor returns the entries that the command line allows and denies for some operations.
func (c *aclsCommand) rulesFor(operations ...kmsg.ACLOperation) ([]client.ACLEntry, error) {
	var entries []client.ACLEntry
	for _, kind := range []struct {
		verb       string
		permission kmsg.ACLPermissionType
	}{{"allow", kmsg.ACLPermissionTypeAllow}, {"deny", kmsg.ACLPermissionTypeDeny}} {
		principals, err := c.principals(kind.verb + "-principal")
		if err != nil {
			return nil, err
		}
		hosts := c.set.All(kind.verb + "-host")
		if len(hosts) == 0 {
			hosts = []string{"*"}
		}
		for _, principal := range principals {
			for _, operation := range operations {
				for _, host := range hosts {
					host = strings.TrimSpace(host)
					entry := client.ACLEntry{Principal: principal, Host: host, Operation: operation, Permission: kind.permission}
					entries = append(entries, entry)
				}
			}
		}
	}
	return entries, nil
}

// operations reads --operation. An invalid name becomes the unknown operation, which cannot be added.
func (c *aclsCommand) operations() []kmsg.ACLOperation {
	words := c.set.All("operation")
	if len(words) == 0 {
		words = []string{"All"}
	}
	var all []kmsg.ACLOperation
	for _, word := range words {
		all = append(all, manage.OperationOf(word))
	}
	return all
}

// rules returns the ACLs that the command line names.
func (c *aclsCommand) rules() (*aclRules, error) {
	named, err := c.resources(true)
	if err != nil {
		return nil, err
	}
	rules := &aclRules{}
	add := func(typ kmsg.ACLResourceType, operations ...kmsg.ACLOperation) error {
		entries, err := c.rulesFor(operations...)
		for _, p := range named {
			if p.Type == typ {
				rules.add(p, entries...)
			}
		}
		return err
	}
	producer, consumer := c.set.Has("producer"), c.set.Has("consumer")
	if !producer && !consumer {
		for _, p := range named {
			if err := add(p.Type, c.operations()...); err != nil {
				return nil, err
			}
		}
	}
	if producer {
		err = errors.Join(add(kmsg.ACLResourceTypeTopic, manage.ProducerOperations[kmsg.ACLResourceTypeTopic]...),
			add(kmsg.ACLResourceTypeTransactionalId, manage.ProducerOperations[kmsg.ACLResourceTypeTransactionalId]...))
		if c.set.Has("idempotent") {
			entries, e := c.rulesFor(kmsg.ACLOperationIdempotentWrite)
			err = errors.Join(err, e)
			rules.add(client.ClusterPattern, entries...)
		}
	}
	if consumer {
		err = errors.Join(err, add(kmsg.ACLResourceTypeTopic, manage.ConsumerOperations[kmsg.ACLResourceTypeTopic]...),
			add(kmsg.ACLResourceTypeGroup, manage.ConsumerOperations[kmsg.ACLResourceTypeGroup]...))
	}
	if err != nil {
		return nil, javacompat.AsException(err)
	}
	return rules, c.checkOperations(rules)
}

func (c *aclsCommand) checkOperations(rules *aclRules) error {
	for _, p := range rules.patterns {
		valid := append(slices.Clone(manage.Supported[p.Type]), kmsg.ACLOperationAll)
		for _, e := range rules.entries[p] {
			if !slices.Contains(valid, e.Operation) {
				names := make([]string, len(valid))
				for i, o := range valid {
					names[i] = javacompat.ACLOperationName(o)
				}
				return c.set.Parser.Usage("ResourceType %s only supports operations [%s]", p.Type, strings.Join(names, ", "))
			}
		}
	}
	return nil
}

func (c *aclsCommand) add(ctx context.Context) error {
	if c.pattern != kmsg.ACLResourcePatternTypeLiteral && c.pattern != kmsg.ACLResourcePatternTypePrefixed {
		return c.set.Parser.Usage("A '--resource-pattern-type' value of '%s' is not valid when adding acls.", c.pattern)
	}
	rules, err := c.rules()
	if err != nil {
		return err
	}
	for _, p := range rules.patterns {
		if len(rules.entries[p]) == 0 {
			return c.set.Parser.Usage("You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.")
		}
	}
	for _, p := range rules.patterns {
		there, err := c.describe(ctx, []client.ACLPattern{p})
		if err != nil {
			return err
		}
		var fresh []client.ACLEntry
		for _, e := range rules.entries[p] {
			if slices.Contains(there.entries[p], e) {
				fmt.Fprintf(c.env.Stdout, "Acl (pattern=%s, entry=%s) already exists.\n", patternText(p), entryText(e))
			} else {
				fresh = append(fresh, e)
			}
		}
		if len(fresh) == 0 {
			continue
		}
		fmt.Fprintf(c.env.Stdout, "Adding ACLs for resource `%s`: \n %s\n\n", patternText(p), aclText(fresh))
		var all []client.ACL
		for _, e := range fresh {
			all = append(all, client.ACL{ACLPattern: p, ACLEntry: e})
		}
		if err := c.CreateACLs(ctx, all); err != nil {
			return javacompat.ExecutionException(err)
		}
	}
	return nil
}

// describe fetches the ACLs of some resources, or of all.
func (c *aclsCommand) describe(ctx context.Context, of []client.ACLPattern) (*aclRules, error) {
	all, err := c.DescribeACLs(ctx, of)
	if err != nil {
		return nil, javacompat.ExecutionException(err)
	}
	rules := &aclRules{}
	for _, r := range all {
		rules.add(r.ACLPattern, r.ACLEntry)
	}
	return rules, nil
}

func (c *aclsCommand) list(ctx context.Context) error {
	named, err := c.resources(false)
	if err != nil {
		return err
	}
	principals, err := c.principals("principal")
	if err != nil {
		return err
	}
	rules, err := c.describe(ctx, named)
	if err != nil {
		return err
	}
	show := func(wanted func(client.ACLEntry) bool) {
		for _, p := range rules.patterns {
			entries := slices.DeleteFunc(slices.Clone(rules.entries[p]), func(e client.ACLEntry) bool { return !wanted(e) })
			if len(entries) > 0 {
				fmt.Fprintf(c.env.Stdout, "Current ACLs for resource `%s`:\n%s\n\n", patternText(p), aclText(entries))
			}
		}
	}
	if len(principals) == 0 {
		show(func(client.ACLEntry) bool { return true })
	}
	for _, principal := range principals {
		fmt.Fprintf(c.env.Stdout, "ACLs for principal `%s`\n", principal)
		show(func(e client.ACLEntry) bool { return e.Principal == principal })
	}
	return nil
}

func (c *aclsCommand) remove(ctx context.Context) error {
	rules, err := c.rules()
	if err != nil {
		return err
	}
	for _, p := range rules.patterns {
		entries := rules.entries[p]
		question := fmt.Sprintf("Are you sure you want to delete all ACLs for resource filter `%s`? (y/n)", patternText(p))
		if len(entries) > 0 {
			question = fmt.Sprintf("Are you sure you want to remove ACLs: \n %s\n from resource filter `%s`? (y/n)",
				aclText(entries), patternText(p))
		}
		sure, err := c.confirm(question)
		if err != nil {
			return err
		}
		if sure {
			if err := c.DeleteACLs(ctx, p, entries); err != nil {
				return javacompat.ExecutionException(err)
			}
		}
	}
	return nil
}

// confirm asks the user for confirmation, which needs a terminal.
func (c *aclsCommand) confirm(question string) (bool, error) {
	if c.set.Has("force") {
		return true, nil
	}
	fmt.Fprintln(c.env.Stdout, question)
	if f, ok := c.env.Stdin.(*os.File); !ok || !command.IsTerminal(f) {
		return false, javacompat.Throw("java.lang.NullPointerException", `Cannot invoke "java.io.Console.readLine()" because the return value of "java.lang.System.console()" is null`)
	}
	line, err := bufio.NewReader(c.env.Stdin).ReadString('\n')
	if err != nil {
		return false, nil
	}
	return strings.EqualFold(strings.TrimSpace(line), "y"), nil
}
