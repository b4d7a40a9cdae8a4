package auth

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// jvmVariables are the variables whose options reach a JVM that Kafka's scripts start. A later one overrides an earlier one.
var jvmVariables = []string{
	"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "KAFKA_HEAP_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_GC_LOG_OPTS", "KAFKA_JMX_OPTS",
	"KAFKA_LOG4J_OPTS", "KAFKA_OPTS", "EXTRA_ARGS", "_JAVA_OPTIONS",
}

// JVMOptions returns the options that Kafka's JVM would get from this process's environment.
func JVMOptions() (options string) {
	for _, name := range jvmVariables {
		options += os.Getenv(name) + " "
	}
	return options
}

// SystemProperties returns the -Dname=value pairs of JVM options.
func SystemProperties(jvmOptions string) map[string]string {
	system := map[string]string{}
	for _, word := range strings.Fields(jvmOptions) {
		if pair, ok := strings.CutPrefix(strings.TrimLeft(word, `"'`), "-D"); ok { // an env file keeps its quotes
			key, value, _ := strings.Cut(pair, "=")
			system[key] = strings.Trim(value, `"'`)
		}
	}
	return system
}

// CheckJVMAllows refuses a mechanism whose login module or OAuth URLs the JVM options forbid, as Kafka does.
func CheckJVMAllows(mechanism string, settings map[string]string) error {
	const allowed, disallowed, urls = "org.apache.kafka.allowed.login.modules", "org.apache.kafka.disallowed.login.modules", "org.apache.kafka.sasl.oauthbearer.allowed.urls"
	system := SystemProperties(JVMOptions())
	lists := func(property, item string) bool { return slices.Contains(strings.Split(system[property], ","), item) }
	if class := moduleClass(mechanism); class != "" && (system[allowed] != "" && !lists(allowed, class) || system[allowed] == "" && lists(disallowed, class)) {
		return fmt.Errorf("%s is forbidden by -D%s or -D%s", class, allowed, disallowed)
	}
	for _, key := range []string{"sasl.oauthbearer.jwks.endpoint.url", "sasl.oauthbearer.token.endpoint.url"} {
		if mechanism == "OAUTHBEARER" && settings[key] != "" && system[urls] != "" && !lists(urls, settings[key]) {
			return fmt.Errorf("%s is not listed in -D%s", key, urls)
		}
	}
	return nil
}
