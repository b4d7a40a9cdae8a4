package compose

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/quire-log/quire/internal/base/lazy"
)

// BytesMax bounds a compose file.
const BytesMax = 1 << 20

const flatten = "convert the output of docker compose config instead"

var (
	kafkaImage = lazy.Regexp(`(^|[/-])(cp-(kafka|server|enterprise-kafka)|confluent-local|` +
		`(bitnami(legacy)?|apache)/kafka(-native)?|quire)([:@}]|$)`)
	quireImage     = lazy.Regexp(`(^|[/-])quire([:@}]|$)`)
	zooKeeperImage = lazy.Regexp(`(^|[/-])zookeeper([:@}]|$)`)
	zooKeeperCall  = lazy.Regexp(`\bzk-ready\b|\s--zookeeper\b|\bkafka-ready\b(\\\n|[^;&|\n])* -z`)
)

// A service is an entry of services.
type service struct {
	entry
	fields, env []entry
	set         map[string]string // variables to write; "" removes one
	drop        []string          // services that it no longer depends on
}

func (s *service) field(name string) string {
	text, _ := find(s.fields, name).text()
	return text
}

func (s *service) dependsOn(name string) bool {
	return find(entries(find(s.fields, "depends_on").value), name).value != nil
}

// needs reports whether Compose would refuse the service without another.
func (s *service) needs(name string) bool {
	names := []string{strings.TrimPrefix(s.field("network_mode"), "service:")}
	for _, key := range []string{"links", "volumes_from"} {
		for _, e := range entries(find(s.fields, key).value) {
			other, _, _ := strings.Cut(e.name, ":")
			names = append(names, other)
		}
	}
	return slices.Contains(names, name) || s.dependsOn(name) && !slices.Contains(s.drop, name)
}

func (s *service) isBroker() bool { return kafkaImage().MatchString(s.field("image")) && s.runsNode() }

// runsNode tells a broker or controller from a container that only runs the image's tools.
func (s *service) runsNode() bool {
	return !s.has("command", "entrypoint") || s.get("PROCESS_ROLES") != "" || s.get("ADVERTISED_LISTENERS") != ""
}

// Convert returns a compose file whose brokers run image, and notes for the user. Brokers that shared a ZooKeeper become one cluster.
func Convert(text, image string) (converted string, notes []string, err error) {
	if len(text) > BytesMax {
		return "", nil, fmt.Errorf("it has more than %d bytes", BytesMax)
	}
	crlf := strings.Contains(text, "\r\n")
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	if strings.ContainsAny(text, "\u0085\u2028\u2029") { // the parser would count them as lines
		return "", nil, errors.New("it has a Unicode line separator: remove it")
	}
	root, services, before, err := parse(text)
	if err != nil {
		return "", nil, err
	}
	var brokers, zooKeepers []*service
	for _, s := range services {
		if s.isBroker() {
			brokers = append(brokers, s)
		} else if zooKeeperImage().MatchString(s.field("image")) {
			zooKeepers = append(zooKeepers, s)
		}
	}
	if len(brokers) == 0 {
		return "", nil, errors.New("no service is a broker with the image cp-kafka, cp-server, confluent-local, bitnami/kafka or apache/kafka")
	}
	if notes, err = planClusters(brokers); err != nil {
		return "", nil, err
	}
	d := &document{lines: strings.Split(text, "\n"), deleted: map[int]bool{}, added: map[int][]addition{}}
	for _, s := range brokers {
		for _, z := range zooKeepers {
			s.drop = append(s.drop, z.name)
		}
		d.rewrite(s, image)
		delete(before, s.name)
	}
	for _, z := range zooKeepers {
		if i := slices.IndexFunc(services, func(s *service) bool { return s.needs(z.name) }); i >= 0 {
			notes = append(notes, fmt.Sprintf("%q stays, because %q depends on it. Quire does not use it.", z.name, services[i].name))
		} else {
			d.replace(z.entry)
			delete(before, z.name)
		}
	}
	// One that runs Quire already may have data elsewhere.
	runsQuire := func(s *service) bool { return s.field("image") == image || quireImage().MatchString(s.field("image")) }
	notes = append(notes, d.addVolumes(root, slices.DeleteFunc(slices.Clone(brokers), runsQuire))...)
	for _, s := range services {
		if !slices.Contains(brokers, s) && !slices.Contains(zooKeepers, s) && slices.ContainsFunc(s.env, namesZooKeeper) {
			notes = append(notes, fmt.Sprintf("%q has a variable for ZooKeeper, where it will find no brokers. Give it their addresses.", s.name))
		}
		for _, field := range []string{"entrypoint", "command", "healthcheck"} {
			var value any
			if n := find(s.fields, field).value; n != nil && !slices.Contains(zooKeepers, s) &&
				n.Decode(&value) == nil && zooKeeperCall().MatchString(fmt.Sprint(value)) {
				notes = append(notes, fmt.Sprintf("%q asks ZooKeeper in its %s, but the brokers no longer use it. "+
					"Wait with cub kafka-ready -b HOST:PORT, and give tools --bootstrap-server.", s.name, field))
			}
		}
	}
	converted = d.String()
	if err := verify(converted, before, brokers, image); err != nil {
		return "", nil, fmt.Errorf("its layout or anchors prevent a safe edit (%w): %s", err, flatten)
	}
	if crlf {
		converted = strings.ReplaceAll(converted, "\n", "\r\n")
	}
	return converted, notes, nil
}

func namesZooKeeper(e entry) bool {
	value, _ := e.text()
	return strings.Contains(e.name, "ZOOKEEPER") && value != "ignored" || strings.HasSuffix(value, ":2181")
}

// parse returns the services, and what each means once its aliases are resolved.
func parse(text string) (top *yaml.Node, services []*service, meaning map[string]any, err error) {
	var root, more yaml.Node
	var file struct{ Services map[string]any }
	decoder := yaml.NewDecoder(strings.NewReader(text))
	if err = decoder.Decode(&root); err == nil {
		if err = root.Decode(new(any)); err == nil {
			err = root.Decode(&file)
		}
	}
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, nil, nil, fmt.Errorf("not a compose file: %w%s", err, likelyCause(text))
	case len(file.Services) == 0:
		return nil, nil, nil, errors.New("not a compose file: it has no services")
	case !errors.Is(decoder.Decode(&more), io.EOF) && (len(more.Content) == 0 || more.Content[0].Tag != "!!null"):
		return nil, nil, nil, errors.New("it has several YAML documents: " + flatten)
	}
	list := find(entries(root.Content[0]), "services").value
	if !isBlock(list) {
		return nil, nil, nil, errors.New("services is not written as a block: " + flatten)
	}
	for _, e := range entries(list) {
		s := &service{entry: e, fields: entries(e.value), set: map[string]string{}}
		s.env = entries(find(s.fields, "environment").value)
		if s.isBroker() && (e.inherited || !isBlock(e.value) || e.value.Kind != yaml.MappingNode) {
			return nil, nil, nil, fmt.Errorf("the service %q is not written as a block: %s", s.name, flatten)
		}
		services = append(services, s)
	}
	return root.Content[0], services, file.Services, nil
}

// likelyCause names a character that pasted text often has, and that the parser's message does not show.
func likelyCause(text string) string {
	for i, line := range strings.Split(text, "\n") {
		switch line = strings.TrimLeft(line, " "); {
		case strings.HasPrefix(line, "\t"):
			return fmt.Sprintf("; line %d is indented with a tab: use spaces", i+1)
		case strings.HasPrefix(line, "```"):
			return fmt.Sprintf("; line %d is a Markdown fence: remove it", i+1)
		case strings.Contains(line, "\u00a0"):
			return fmt.Sprintf("; line %d has a no-break space: use a plain one", i+1)
		}
	}
	return ""
}

// verify checks the edited text against the plan. keeps I2
func verify(text string, others map[string]any, brokers []*service, image string) error {
	_, services, after, err := parse(text)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(others)) {
		if !reflect.DeepEqual(others[name], after[name]) {
			return fmt.Errorf("%q would change too", name)
		}
	}
	for _, old := range brokers {
		i := slices.IndexFunc(services, func(s *service) bool { return s.name == old.name })
		if i < 0 || services[i].field("image") != image || slices.ContainsFunc(old.drop, services[i].dependsOn) {
			return fmt.Errorf("%q would not change", old.name)
		}
		for _, e := range slices.Concat(old.env, services[i].env) {
			want, set := old.set[e.name]
			if !set {
				want, _ = find(old.env, e.name).text()
			}
			if got, _ := find(services[i].env, e.name).text(); got != want {
				return fmt.Errorf("%q would get another %q", old.name, e.name)
			}
		}
	}
	return nil
}

func (d *document) rewrite(s *service, image string) {
	if s.field("image") != image {
		d.put(s.value, "image", "image: "+quote(image)+find(s.fields, "image").comment())
	}
	if len(s.set) > 0 {
		d.rewriteVariables(s)
	}
	if !slices.ContainsFunc(s.drop, s.dependsOn) {
		return
	}
	list := find(s.fields, "depends_on")
	all := entries(list.value)
	kept := slices.DeleteFunc(slices.Clone(all), func(e entry) bool { return slices.Contains(s.drop, e.name) })
	switch {
	case len(kept) == 0 && !list.inherited:
		d.replace(list)
	case !list.inherited && isBlock(list.value) && !slices.ContainsFunc(all, func(e entry) bool { return e.inherited }):
		for _, e := range all {
			if slices.Contains(s.drop, e.name) {
				d.replace(e)
			}
		}
	default:
		rest := &yaml.Node{Kind: resolve(list.value).Kind}
		for _, e := range kept {
			if e.key != nil {
				rest.Content = append(rest.Content, e.key)
			}
			rest.Content = append(rest.Content, e.value)
		}
		d.put(s.value, "depends_on", "depends_on: "+oneLine(rest))
	}
}

func (d *document) rewriteVariables(s *service) {
	env := find(s.fields, "environment")
	line := func(name, value string) string {
		if resolve(env.value).Kind == yaml.SequenceNode {
			return "- " + quote(name+"="+value)
		}
		return name + ": " + quote(value)
	}
	names := slices.Sorted(maps.Keys(s.set))
	if env.inherited || !isBlock(env.value) { // write it out as a block of this service's own
		lines := []string{"environment:"}
		for _, e := range s.env {
			if _, set := s.set[e.name]; !set && e.key == nil {
				lines = append(lines, "  - "+oneLine(e.value))
			} else if !set {
				lines = append(lines, "  "+quote(e.name)+": "+oneLine(e.value))
			}
		}
		for _, name := range names {
			if s.set[name] != "" {
				lines = append(lines, "  "+line(name, s.set[name]))
			}
		}
		d.put(s.value, "environment", lines...)
		return
	}
	for _, name := range names {
		switch e, value := find(s.env, name), s.set[name]; {
		case e.value == nil || e.inherited: // a merged variable cannot be removed, only emptied
			d.addAfter(lastOf(env.value), line(name, value))
		case value == "":
			d.replace(e)
		default:
			d.replace(e, line(name, value)+e.comment())
		}
	}
}
