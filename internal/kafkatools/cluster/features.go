package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/argparse"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/release"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
	"github.com/quire-log/quire/internal/metadata"
)

func FeaturesParser() *argparse.Parser {
	const dryRunHelp = "Check the change without making it."
	where := &argparse.Group{Exclusive: true}
	change := func(verb, example string, more ...*argparse.Argument) []*argparse.Argument {
		all := []*argparse.Argument{
			{Flags: []string{"--metadata"}, Help: "Deprecated: set only metadata.version, to a release such as " + example + "."},
			{Flags: []string{"--release-version"},
				Help: "Set every feature to its level in this release, such as 4.0-IV3. The command version-mapping shows the " +
					"levels."},
			{Flags: []string{"--feature"}, Action: argparse.Append,
				Help: "A feature to " + verb + " and its new level, such as group.version=1. Repeatable."},
		}
		return append(append(all, more...), &argparse.Argument{Flags: []string{"--dry-run"}, Action: argparse.StoreTrue,
			Help: dryRunHelp})
	}
	return &argparse.Parser{
		Prog:        "kafka-features",
		Description: "Show and change the feature levels of a cluster.",
		Arguments: []*argparse.Argument{
			{Flags: []string{"--bootstrap-server"}, Group: where, Help: toolclient.ServerHelp},
			{Flags: []string{"--bootstrap-controller"}, Group: where, Help: toolclient.ControllerHelp},
			{Flags: []string{"--command-config"}, Help: toolclient.ConfigHelp},
		},
		Commands: []*argparse.Parser{
			{Name: "describe", Help: "Show each feature's supported and current levels.", Arguments: []*argparse.Argument{
				{Flags: []string{"--node-id"}, Type: "Integer", Help: "Ask this node. By default, any node."}}},
			{Name: "upgrade", Help: "Raise feature levels.", Arguments: change("upgrade", "3.3-IV3")},
			{Name: "downgrade", Help: "Lower feature levels.", Arguments: change("downgrade", "3.3-IV0",
				&argparse.Argument{Flags: []string{"--unsafe"}, Action: argparse.StoreTrue,
					Help: "Ask for the downgrade even if metadata would be lost."})},
			{Name: "disable", Help: "Lower features to level 0.", Arguments: []*argparse.Argument{
				{Flags: []string{"--feature"}, Action: argparse.Append, Help: "The name of a feature. Repeatable."},
				{Flags: []string{"--unsafe"}, Action: argparse.StoreTrue, Help: "Ask for the change even if metadata would be lost."},
				{Flags: []string{"--dry-run"}, Action: argparse.StoreTrue, Help: dryRunHelp}}},
			{Name: "version-mapping", Help: "Show the feature levels that belong to a release.", Arguments: []*argparse.Argument{
				{Flags: []string{"--release-version"}, Help: release.VersionHelp}}},
			{Name: "feature-dependencies", Help: "Show which other features a feature level needs.", Arguments: []*argparse.Argument{
				{Flags: []string{"--feature"}, Action: argparse.Append, Required: true,
					Help: "A feature and its level, such as group.version=1. Repeatable."}}},
		},
	}
}

// Features is kafka-features. It prints an error as one line, and a usage error without a newline.
func Features(env command.Env, args []string) int {
	ctx := context.Background()
	values, err := FeaturesParser().Parse(args)
	if e, ok := err.(*argparse.Error); ok {
		if e.Shown != "" {
			fmt.Fprint(env.Stdout, e.Shown)
			return 0
		}
		return featuresUsage(env, e.Message)
	}
	if err == nil {
		err = features(ctx, env, values)
	}
	switch e := err.(type) {
	case nil:
		return 0
	case *argparse.Error:
		return featuresUsage(env, e.Message)
	case *jopt.TerseError:
		fmt.Fprintln(env.Stderr, e.Message)
	default:
		fmt.Fprintln(env.Stderr, javacompat.AsException(err).Text())
	}
	return 1
}

func featuresUsage(env command.Env, message string) int {
	fmt.Fprintf(env.Stderr, "Command line error: %s. Type --help for help.", message)
	return 1
}

func features(ctx context.Context, env command.Env, values *argparse.Values) error {
	switch values.Command {
	case "version-mapping":
		return release.VersionMapping(env, values)
	case "feature-dependencies":
		return release.FeatureDependencies(env, values)
	}
	props, err := toolclient.OptionalProperties(values.Text("command-config"))
	if err != nil {
		return err
	}
	servers, controllers := values.Text("bootstrap-server"), values.Text("bootstrap-controller")
	if servers == "" && controllers == "" {
		return &argparse.Error{Message: "You must specify either --bootstrap-controller or --bootstrap-server."}
	}
	admin, err := client.NewAdminFor(toolclient.AdminLog(env), props, servers, controllers)
	if err != nil {
		return err
	}
	defer admin.Close()
	switch values.Command {
	case "describe":
		return describeFeatures(ctx, admin, env, values)
	case "disable":
		return disableFeatures(ctx, admin, env, values)
	}
	return changeFeatures(ctx, admin, env, values)
}

// featureLevel formats a feature level. The levels of metadata.version have names.
func featureLevel(feature string, level int16) string {
	if feature != metadata.MetadataVersion {
		return strconv.Itoa(int(level))
	}
	if name := metadata.MetadataVersionName(level); name != "" {
		return name
	}
	return fmt.Sprintf("UNKNOWN %d", level)
}

func describeFeatures(ctx context.Context, a *client.Admin, env command.Env, values *argparse.Values) error {
	var resp *kmsg.ApiVersionsResponse
	var err error
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "quire-tools", client.KafkaVersion
	if id, ok := values.Number("node-id"); ok {
		if id < 0 {
			return jopt.Terse("Invalid node id %d: must be non-negative.", id)
		}
		there, e := a.HasNode(ctx, int32(id))
		if e != nil {
			return javacompat.ExecutionException(e)
		}
		if !there {
			return javacompat.ExecutionException(client.NoBrokerError("describeFeatures"))
		}
		resp, err = client.CallBroker[*kmsg.ApiVersionsResponse](ctx, a, "describeFeatures", int32(id), req)
	} else {
		resp, err = client.Call[*kmsg.ApiVersionsResponse](ctx, a, "describeFeatures", req)
	}
	if err == nil {
		err = client.BrokerError(resp.ErrorCode, nil)
	}
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	epoch := "-"
	if resp.FinalizedFeaturesEpoch >= 0 {
		epoch = strconv.FormatInt(resp.FinalizedFeaturesEpoch, 10)
	}
	slices.SortFunc(resp.SupportedFeatures, func(a, b kmsg.ApiVersionsResponseSupportedFeature) int { return cmp.Compare(a.Name, b.Name) })
	for _, f := range resp.SupportedFeatures {
		level := int16(0)
		for _, finalized := range resp.FinalizedFeatures {
			if finalized.Name == f.Name {
				level = finalized.MaxVersionLevel
			}
		}
		finalized := "0"
		if level != 0 {
			finalized = featureLevel(f.Name, level)
		}
		fmt.Fprintf(env.Stdout, "Feature: %-40s  SupportedMinVersion: %-15s  SupportedMaxVersion: %-15s  FinalizedVersionLevel: %-15s  Epoch: %s\n",
			f.Name, featureLevel(f.Name, f.MinVersion), featureLevel(f.Name, f.MaxVersion), finalized, epoch)
	}
	return nil
}

// The upgrade types of UpdateFeatures.
const (
	featureUpgrade         int8 = 1
	featureDowngrade       int8 = 2
	featureDowngradeUnsafe int8 = 3
)

func disableFeatures(ctx context.Context, a *client.Admin, env command.Env, values *argparse.Values) error {
	levels := map[string]int16{}
	for _, name := range values.All("feature") {
		if _, twice := levels[name]; twice {
			return jopt.Terse("Feature %s was specified more than once.", name)
		}
		levels[name] = 0
	}
	kind := featureDowngrade
	if values.Has("unsafe") {
		kind = featureDowngradeUnsafe
	}
	return updateFeatures(ctx, a, env, values, kind, levels)
}

func changeFeatures(ctx context.Context, a *client.Admin, env command.Env, values *argparse.Values) error {
	levels := map[string]int16{}
	if releaseVersion := values.Text("release-version"); releaseVersion != "" {
		if values.Has("metadata") || values.Has("feature") {
			return jopt.Terse("Can not specify `release-version` with other feature flags.")
		}
		level, err := release.ParseUnstable(releaseVersion)
		if err != nil {
			return err
		}
		for _, f := range metadata.Features {
			if f.Name == metadata.MetadataVersion {
				levels[f.Name] = level
			} else {
				levels[f.Name] = f.Default(level)
			}
		}
	}
	if releaseVersion := values.Text("metadata"); releaseVersion != "" {
		fmt.Fprintln(env.Stdout, " `metadata` flag is deprecated and may be removed in a future release.")
		level, err := release.ParseUnstable(releaseVersion)
		if err != nil {
			return err
		}
		levels[metadata.MetadataVersion] = level
	}
	for _, text := range values.All("feature") {
		name, digits, ok := strings.Cut(text, "=")
		if !ok {
			return jopt.Terse("Can't parse feature=level string %s: equals sign not found.", text)
		}
		level, err := strconv.ParseInt(digits, 10, 16)
		if err != nil {
			return jopt.Terse("Can't parse feature=level string %s: unable to parse %s as a short.", text, digits)
		}
		if _, twice := levels[name]; twice {
			return jopt.Terse("Feature %s was specified more than once.", name)
		}
		levels[name] = int16(level)
	}
	kind := featureUpgrade
	if values.Command == "downgrade" {
		kind = featureDowngrade
		if values.Has("unsafe") {
			kind = featureDowngradeUnsafe
		}
	}
	return updateFeatures(ctx, a, env, values, kind, levels)
}

// updateFeatures changes all features or none, and prints the result of each.
func updateFeatures(
	ctx context.Context, a *client.Admin, env command.Env, values *argparse.Values, kind int8, levels map[string]int16,
) error {
	verb := values.Command
	if len(levels) == 0 {
		return jopt.Terse("You must specify at least one feature to %s", verb)
	}
	var names []string
	for name := range levels {
		names = append(names, name)
	}
	slices.Sort(names)
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis, req.ValidateOnly = a.TimeoutMillis(), values.Has("dry-run")
	for _, name := range names {
		update := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
		update.Feature, update.MaxVersionLevel, update.UpgradeType, update.AllowDowngrade = name, levels[name], kind, kind != featureUpgrade
		req.FeatureUpdates = append(req.FeatureUpdates, update)
	}
	failed := map[string]*javacompat.Exception{}
	resp, err := client.Call[*kmsg.UpdateFeaturesResponse](ctx, a, "updateFeatures", req)
	var whole *javacompat.Exception
	if err != nil {
		whole = javacompat.AsException(err)
	} else {
		whole = javacompat.BrokerError(resp.ErrorCode, resp.ErrorMessage)
		for _, r := range resp.Results {
			if e := javacompat.BrokerError(r.ErrorCode, r.ErrorMessage); e != nil {
				failed[r.Feature] = e
			}
		}
	}
	can, cannot := "was ", "Could not "
	if req.ValidateOnly {
		can, cannot = "can be ", "Can not "
	}
	failures := 0
	for _, name := range names {
		e := failed[name]
		if whole != nil {
			e = whole
		}
		switch {
		case e != nil && verb == "disable":
			fmt.Fprintf(env.Stdout, "%s%s %s. %s\n", cannot, verb, name, e.Text())
		case e != nil:
			fmt.Fprintf(env.Stdout, "%s%s %s to %d. %s\n", cannot, verb, name, levels[name], e.Text())
		case verb == "disable":
			fmt.Fprintf(env.Stdout, "%s %sdisabled.\n", name, can)
		default:
			fmt.Fprintf(env.Stdout, "%s %s%sd to %d.\n", name, can, verb, levels[name])
		}
		if e != nil {
			failures++
		}
	}
	if failures > 0 {
		return jopt.Terse("%d out of %d operation(s) failed.", failures, len(names))
	}
	return nil
}
