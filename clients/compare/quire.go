package main

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
)

// formats are the versions that the codecs without a schema were written for. Only their versions are compared, not their fields.
var formats = map[string]string{
	"AbortedTxn": "0-0", "ConsumerProtocolAssignment": "0-3", "ConsumerProtocolSubscription": "0-3", "ControlRecordTypeSchema": "0-0",
	"DefaultPrincipalData": "0-0", "EndTxnMarker": "0-0", "ProducerSnapshot": "1-1", "QuorumStateData": "0-1",
}

// quireFacts reads the tables that the product runs on.
func quireFacts() (facts, error) {
	f := facts{}
	f.addAPIs()
	f.addSettings()
	f.addFeatures()
	for name, versions := range formats {
		f["format "+name] = "versions " + versions
	}
	for _, schema := range []string{"records.schema", "coordinator.schema"} {
		if err := f.addOutput("go", "run", "./internal/kmeta/gen", "-list", "-schema", "internal/kmeta/"+schema); err != nil {
			return nil, err
		}
	}
	return f, nil
}

func apiSubject(listener string, key int16) string {
	if kmsg.RequestForKey(key) == nil {
		return fmt.Sprintf("api %s %d", listener, key)
	}
	return "api " + listener + " " + kmsg.NameForKey(key)
}

func (f facts) addAPIs() {
	node := &api.Node{Image: metadata.Empty, Config: func(*metadata.Image) config.Layers { return config.Layers{} }}
	m := &api.Metadata{Node: node}
	for listener, table := range map[string][]wire.API{
		"broker": api.Broker{Data: &api.Data{Node: node}, Metadata: m}.Table(), "controller": (&api.Controller{Metadata: m}).Table(),
	} {
		for _, row := range table {
			if kmsg.RequestForKey(row.Key) != nil { // the others are Quire's private APIs
				f[apiSubject(listener, row.Key)] = fmt.Sprintf("versions %d-%d", row.Min, row.Max)
			}
		}
	}
}

func (f facts) addSettings() {
	for kind, table := range map[string][]config.Option{"broker": config.Broker(), "topic": config.Topic(), "group": config.Group()} {
		for _, o := range table {
			definition := o.Type.String()
			if !o.NoDefault {
				definition += " default '" + o.Default + "'"
			}
			if !o.Own {
				f["setting "+kind+" "+o.Key] = definition
			}
		}
	}
}

func (f facts) addFeatures() {
	for _, v := range metadata.MetadataVersions {
		if slices.Contains(metadata.ChangedMetadata, v.Level) {
			v.Name += " changes metadata"
		}
		f[fmt.Sprint("feature metadata.version ", v.Level)] = v.Name
	}
	for _, feature := range metadata.Features {
		for _, step := range feature.Levels {
			requires := ""
			if step.Requires > 0 {
				requires = fmt.Sprint("metadata.version=", step.Requires)
			}
			f[fmt.Sprint("feature ", feature.Name, " ", step.Level)] = fmt.Sprintf("since %d requires {%s}", step.Since, requires)
		}
	}
}
