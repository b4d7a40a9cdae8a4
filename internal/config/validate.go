package config

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/patterns"
)

// An InvalidError is a refusal in Kafka's words, such as
// "Invalid value 0 for configuration segment.ms: Value must be at least 1".
type InvalidError struct{ Key, Value, Message string }

func (e *InvalidError) Error() string { return e.Message }

// Validate checks one value by its row: *InvalidError.
func (o *Option) Validate(value string) error {
	_, err := o.parse(value)
	return err
}

// parse returns the value as DescribeConfigs shows it, once it is of the row's type and passes its check (I1).
func (o *Option) parse(value string) (string, error) {
	text := trim(value)
	refuse := func(message string) (string, error) {
		shown := value
		if o.Sensitive() {
			shown = "[hidden]"
		}
		return "", &InvalidError{Key: o.Key, Value: shown, Message: head(o.Key, shown) + message}
	}
	switch o.Type {
	case Boolean:
		text = strings.ToLower(text)
		if text != "true" && text != "false" {
			return refuse("Expected value to be either true or false")
		}
	case Short, Int, Long:
		bits := map[Type]int{Short: 16, Int: 32, Long: 64}[o.Type]
		n, err := strconv.ParseInt(text, 10, bits)
		if err != nil {
			return refuse("Not a number of type " + o.Type.String())
		}
		text = strconv.FormatInt(n, 10)
	case Double:
		n, err := parseDouble(text)
		if err != nil {
			return refuse("Not a number of type DOUBLE")
		}
		text = javaDouble(n)
	case List:
		items := SplitList(text)
		if o.Whole != nil {
			if m := o.Whole(o.Key, items); m != "" {
				return "", &InvalidError{Key: o.Key, Value: value, Message: m}
			}
		}
		text = strings.Join(items, ",")
	case Class:
		if !o.knowsClass(text) {
			return refuse("Class " + text + " could not be found.")
		}
	}
	if o.Check != nil {
		if m := o.Check(text); m != "" {
			return refuse(m)
		}
	}
	return text, nil
}

// trim cuts what Java's String.trim cuts: everything up to the blank.
func trim(s string) string { return strings.TrimFunc(s, func(r rune) bool { return r <= ' ' }) }

// SplitList cuts a list as Kafka does: blanks around commas go, empty items stay, the empty text has none.
func SplitList(text string) []string {
	if text = trim(text); text == "" {
		return nil
	}
	items := strings.Split(text, ",")
	for i := range items {
		items[i] = strings.Trim(items[i], " \t\n\v\f\r") // what \s is in a Java pattern
	}
	return items
}

// splitMap returns the KEY:VALUE items of a setting that Kafka reads as a map. It may end in commas.
func splitMap(text string) []string {
	items := SplitList(text)
	for len(items) > 0 && items[len(items)-1] == "" {
		items = items[:len(items)-1]
	}
	return items
}

// doublePattern is what Java's Double.parseDouble takes of what this table needs: Go's hexadecimal, underscores and infinities are not among it.
var doublePattern = lazy.Regexp(`^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?[dDfF]?$`)

func parseDouble(text string) (float64, error) {
	if !doublePattern().MatchString(text) {
		return 0, strconv.ErrSyntax
	}
	n, err := strconv.ParseFloat(strings.TrimRight(text, "dDfF"), 64)
	if err != nil && math.IsInf(n, 0) {
		return 0, err
	}
	return n, nil
}

// javaDouble writes a number as Java's Double.toString: 0.5, 1.0E10, 1.7976931348623157E308.
func javaDouble(n float64) string {
	if a := math.Abs(n); n == 0 || a >= 1e-3 && a < 1e7 {
		s := strconv.FormatFloat(n, 'f', -1, 64)
		if !strings.Contains(s, ".") {
			s += ".0"
		}
		return s
	}
	mantissa, exponent, _ := strings.Cut(strconv.FormatFloat(n, 'E', -1, 64), "E")
	if !strings.Contains(mantissa, ".") {
		mantissa += ".0"
	}
	e, _ := strconv.Atoi(exponent)
	return mantissa + "E" + strconv.Itoa(e)
}

// ValidateTopic checks a topic's overrides, each by its row and the rules over several; unknown names: "Unknown topic config name: x".
// It leaves out the rules of tiered storage and retention, which depend on the broker.
func ValidateTopic(overrides map[string]string) error { return validateTopic(overrides, Layers{}) }

// ValidateTopicOn is ValidateTopic where broker values supply what the topic leaves out.
func ValidateTopicOn(overrides map[string]string, l Layers) error {
	if err := validateTopic(overrides, l); err != nil {
		return err
	}
	if err := checkRetention(topicValues(overrides, l)); err != nil {
		return err
	}
	return checkTiering(topicValues(overrides, l), l)
}

func topicValues(overrides map[string]string, l Layers) func(key string) Value {
	return func(key string) Value {
		o, _ := Lookup(Topic(), key)
		return TopicValue(o, overrides, l)
	}
}

func validateTopic(overrides map[string]string, l Layers) error {
	keys := slices.Sorted(maps.Keys(overrides))
	for _, key := range keys {
		if _, ok := Lookup(Topic(), key); !ok {
			return &InvalidError{Key: key, Value: overrides[key], Message: "Unknown topic config name: " + key}
		}
	}
	for _, key := range keys {
		o, _ := Lookup(Topic(), key)
		if err := o.Validate(overrides[key]); err != nil {
			return err
		}
	}
	value := topicValues(overrides, l)
	least, most := value("min.compaction.lag.ms"), value("max.compaction.lag.ms")
	if least.Int64() > most.Int64() {
		return &InvalidError{Key: least.Option.Key, Value: least.Text, Message: fmt.Sprintf(
			"conflict topic config setting %s (%s) > %s (%s)", least.Option.Key, least.Text, most.Option.Key, most.Text)}
	}
	return nil
}

// ValidateGroup checks a group's overrides, each by its row and against the broker's twins of least and most.
func ValidateGroup(overrides map[string]string, l Layers) error {
	keys := slices.Sorted(maps.Keys(overrides))
	for _, key := range keys {
		if _, ok := Lookup(Group(), key); !ok {
			return &InvalidError{Key: key, Value: overrides[key], Message: "Unknown group config name: " + key}
		}
	}
	for _, key := range keys {
		o, _ := Lookup(Group(), key)
		if err := o.Validate(overrides[key]); err != nil {
			return err
		}
	}
	// Kafka checks all that the group comes to, not only what is set: a broker's own value that lies outside its own bounds refuses too.
	for i := range Group() {
		o := &Group()[i]
		if len(o.Broker) == 0 {
			continue
		}
		if rule := outOfBounds(o.Key, GroupValue(o, overrides, l), l); rule != "" {
			return &InvalidError{Key: o.Key, Value: GroupValue(o, overrides, l).Text, Message: o.Key + " must be " + rule}
		}
	}
	for _, protocol := range []string{"consumer", "share", "streams"} {
		session, _ := Lookup(Group(), protocol+".session.timeout.ms")
		heartbeat, _ := Lookup(Group(), protocol+".heartbeat.interval.ms")
		s, h := GroupValue(session, overrides, l), GroupValue(heartbeat, overrides, l)
		if s.Int64() <= h.Int64() {
			return &InvalidError{Key: session.Key, Value: s.Text, Message: session.Key + " must be greater than " + heartbeat.Key}
		}
	}
	const assignor, deadLetters = "streams.assignor.name", "errors.deadletterqueue.topic.name"
	if name, set := overrides[assignor]; set && trim(name) != "sticky" {
		return &InvalidError{Key: assignor, Value: name, Message: fmt.Sprintf("%s '%s' is not a registered task assignor. Registered assignors are: [sticky].", assignor, trim(name))}
	}
	if name := overrides[deadLetters]; strings.HasPrefix(trim(name), "__") {
		return &InvalidError{Key: deadLetters, Value: name, Message: deadLetters + ": DLQ topic name must not start with '__'"}
	}
	return checkBackoffs(overrides, l)
}

// checkBackoffs refuses a maximum that would have no effect. The default maximum refuses nothing: a longer back-off just does not grow.
func checkBackoffs(overrides map[string]string, l Layers) error {
	first, _ := Lookup(Group(), "share.delivery.backoff.ms")
	longest, _ := Lookup(Group(), "share.delivery.backoff.max.ms")
	firstMs, longestMs := GroupValue(first, overrides, l).Int64(), GroupValue(longest, overrides, l).Int64()
	if text, set := overrides[longest.Key]; set && longestMs < firstMs {
		message := fmt.Sprintf("%s (%d) must be at least %s (%d)", longest.Key, longestMs, first.Key, firstMs)
		return &InvalidError{Key: longest.Key, Value: text, Message: message}
	}
	return nil
}

// outOfBounds compares a group's value with the broker's minimum and maximum for it, and returns the rule that it breaks, or "".
func outOfBounds(key string, v Value, l Layers) string {
	protocol, rest, _ := strings.Cut(key, ".")
	limit := func(infix string) (int64, bool) {
		o, ok := Lookup(Broker(), "group."+protocol+infix+strings.TrimPrefix(rest, "num."))
		if !ok {
			return 0, false
		}
		return BrokerValue(o, l).Int64(), true
	}
	low, hasLow := limit(".min.")
	high, hasHigh := limit(".max.")
	switch {
	case !(hasLow && v.Int64() < low || hasHigh && v.Int64() > high):
		return ""
	case !hasHigh:
		return fmt.Sprint("greater than or equal to ", low)
	case !hasLow:
		return fmt.Sprint("less than or equal to ", high)
	}
	return fmt.Sprintf("in the range %d to %d inclusive.", low, high)
}

// matchKeys are what a client-metrics subscription may select clients by.
var matchKeys = []string{"client_instance_id", "client_id", "client_software_name", "client_software_version", "client_source_address", "client_source_port"}

// ValidateClientMetrics checks the values of a subscription.
func ValidateClientMetrics(values map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		value := values[key]
		refuse := func(message string) error { return &InvalidError{Key: key, Value: value, Message: message} }
		o, ok := Lookup(ClientMetrics(), key)
		if !ok {
			return refuse("Unknown client metrics configuration: " + key)
		}
		switch key {
		case "interval.ms":
			n, err := strconv.ParseInt(trim(value), 10, 32)
			if err != nil {
				return o.Validate(value)
			}
			if n < 100 || n > 3600000 {
				return refuse(fmt.Sprintf("Invalid value %s for interval.ms, interval must be between 100 and 3600000 (1 hour)", value))
			}
		case "match":
			for _, item := range SplitList(value) {
				name, pattern, ok := strings.Cut(item, "=")
				name, pattern = trim(name), trim(pattern)
				if !ok || !slices.Contains(matchKeys, name) {
					return refuse("Illegal client matching pattern: " + item)
				}
				if _, err := patterns.CompileJava(pattern); err != nil {
					return refuse("Illegal client matching pattern: " + item)
				}
			}
		}
	}
	return nil
}

// Rule is what a refusal says is wrong, without the head that repeats key and value.
func Rule(e *InvalidError) string { return strings.TrimPrefix(e.Message, head(e.Key, e.Value)) }
