package toolclient

import (
	"os"
	"strings"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
)

// The help of the options with which Kafka's tools connect.
const (
	ServerHelp     = "Brokers to contact first, as host:port separated by commas."
	ControllerHelp = "Controllers to contact instead of brokers, as host:port separated by commas."
	ConfigHelp     = "A properties file of client settings, such as those for TLS and SASL."
)

// ServerOption is --bootstrap-server. The note, which may be empty, ends its help.
func ServerOption(note string) jopt.Option {
	return jopt.Option{Name: "bootstrap-server", Arg: jopt.RequiredArg, ArgName: "host:port", Help: ServerHelp + " " + note}
}

// AdminConfigOption is --command-config of a tool with an admin client.
func AdminConfigOption() jopt.Option {
	return jopt.Option{Name: "command-config", Arg: jopt.RequiredArg, ArgName: "file", Help: ConfigHelp}
}

// CheckServers refuses a list of addresses of which one has no port.
func CheckServers(parser *jopt.Parser, servers string) error {
	if strings.TrimSpace(servers) == "" {
		return parser.Usage("Error while validating the bootstrap address\n")
	}
	for server := range strings.SplitSeq(strings.TrimRight(servers, ","), ",") {
		if !client.IsAddress(server) {
			return parser.Usage("Please provide valid host:port like host1:9091,host2:9092\n")
		}
	}
	return nil
}

// AdminFromFlags makes a client of --bootstrap-server and --command-config.
func AdminFromFlags(env command.Env, set *jopt.OptionSet, clientID string) (*client.Admin, error) {
	props, err := ConnectionFromFlags(set)
	if err != nil {
		return nil, err
	}
	return client.NewAdmin(AdminLog(env), props, clientID)
}

// ConnectionFromFlags returns the properties of --command-config, with the addresses of --bootstrap-server.
func ConnectionFromFlags(set *jopt.OptionSet) (client.Properties, error) {
	props, err := PropertiesFromFlag(set, "command-config")
	if err != nil {
		return nil, err
	}
	servers, _, err := set.Text("bootstrap-server")
	if err != nil {
		return nil, err
	}
	props["bootstrap.servers"] = servers
	return props, nil
}

// PropertiesFromFlag reads the file that an option names. Without the option there are none.
func PropertiesFromFlag(s *jopt.OptionSet, option string) (client.Properties, error) {
	path, ok, err := s.Text(option)
	if err != nil || !ok {
		return client.Properties{}, err
	}
	return LoadProperties(path)
}

// OptionalProperties is LoadProperties, except that an empty path gives no properties.
func OptionalProperties(path string) (client.Properties, error) {
	if path == "" {
		return client.Properties{}, nil
	}
	return LoadProperties(path)
}

// AdminOrControllerFromFlags makes a client of --bootstrap-server or --bootstrap-controller, and of --command-config.
func AdminOrControllerFromFlags(env command.Env, set *jopt.OptionSet, clientID string) (*client.Admin, error) {
	props, err := PropertiesFromFlag(set, "command-config")
	if err != nil {
		return nil, err
	}
	servers, _, err := set.Text("bootstrap-server")
	if err != nil {
		return nil, err
	}
	controllers, _, err := set.Text("bootstrap-controller")
	if err != nil {
		return nil, err
	}
	if servers == "" && controllers == "" { // the option without its value
		return nil, javacompat.Throw("java.lang.NullPointerException", "")
	}
	if props["client.id"] == "" {
		props["client.id"] = clientID
	}
	return client.NewAdminFor(AdminLog(env), props, servers, controllers)
}

// LoadProperties reads a properties file. Its errors are Java's.
func LoadProperties(path string) (client.Properties, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, javacompat.FileError(path, err)
	}
	defer f.Close()
	read, err := config.ReadProperties(f)
	if err != nil {
		return nil, javacompat.Throw(javacompat.IllegalArgument, path+": "+err.Error())
	}
	return read, nil
}
