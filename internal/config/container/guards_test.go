package container

import (
	"fmt"
	"strings"
	"testing"
)

func TestIgnoredGuardsStopTheStart(t *testing.T) {
	for variables, want := range map[string]string{
		"KAFKA_CFG_AUTHORIZER_CLASS_NAME=hunter2":                                        "rename it to KAFKA_AUTHORIZER_CLASS_NAME",
		"KAFKA_CFG_LISTENER_NAME_A_PLAIN_SASL_JAAS_CONFIG=hunter2":                       "rename it to KAFKA_LISTENER_NAME_A_PLAIN_SASL_JAAS_CONFIG",
		"KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=1@a:1,2@b:1":                                 "rename it",
		"KAFKA_CFG_LOG_RETENTION_MS=-1":                                                  "rename it",
		"KAFKA_CFG_MIN_INSYNC_REPLICAS=2;KAFKA_MIN_INSYNC_REPLICAS=1":                    "rename it",
		"KAFKA_CFG_MIN_INSYNC_REPLICAS=2;KAFKA_MIN_INSYNC_REPLICAS=2":                    "",
		"KAFKA_CFG_NUM_PARTITIONS=2":                                                     "",
		"KAFKA_CFG_SSL_CLIENT_AUTH=":                                                     "",
		" KAFKA_SSL_CLIENT_AUTH=required":                                                "rename it",
		"kafka_ssl_client_auth=required":                                                 "rename it",
		"KAFKA_AUTHORISER_CLASS_NAME=hunter2":                                            "rename it to KAFKA_AUTHORIZER_CLASS_NAME",
		"KAFKA_ADMIN_USERS_FILE=/run/secrets/a":                                          "give the value itself in KAFKA_ADMIN_USERS",
		"KAFKA_CLIENT_PASSWORDS=hunter2":                                                 "SASL_JAAS_CONFIG",
		"KAFKA_INTER_BROKER_PASSWORD_FILE=/a":                                            "SASL_JAAS_CONFIG",
		"KAFKA_TLS_CLIENT_AUTH=required":                                                 "KAFKA_SSL_*",
		"KAFKA_INITIAL_CONTROLLERS=0@a:1:x":                                              "--initial-controllers",
		"ZOOKEEPER_CONNECT=zookeeper:2181":                                               "no ZooKeeper",
		"KAFKA_SSL_TRUSTSTORE_FILENAME=a;KAFKA_LISTENER_NAME_A_SSL_CLIENT_AUTH=required": "set KAFKA_SSL_TRUSTSTORE_LOCATION",
	} {
		_, err := Load(tree(t, nil), strings.Split(variables, ";"))
		if got := fmt.Sprint(err); (err == nil) != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %s, want %q", variables, got, want)
		}
	}
	for text, refused := range map[string]bool{"ssl.client.auth=required": true, "listeners=SSL://:1": true, "num.partitions=2": false} {
		if _, err := Load(tree(t, map[string]string{"/bitnami/kafka/config/server.properties": text}), nil); (err != nil) != refused {
			t.Errorf("Bitnami's file with %s: %v", text, err)
		}
	}
}
