package container

import (
	"fmt"
	"strings"
	"testing"
)

func TestIgnoredGuardsStopTheStart(t *testing.T) {
	for variables, want := range map[string]string{
		"KAFKA_CFG_AUTHORISER_CLASS_NAME=hunter2":                                        `"KAFKA_CFG_AUTHORISER_CLASS_NAME" protects`,
		"KAFKA_CFG_MIN_INSYNC_REPLICAS=2;KAFKA_MIN_INSYNC_REPLICAS=1":                    "KAFKA_MIN_INSYNC_REPLICAS and KAFKA_CFG_MIN_INSYNC_REPLICAS contradict",
		"KAFKA_CFG_MIN_INSYNC_REPLICAS=2;KAFKA_MIN_INSYNC_REPLICAS=2":                    "",
		"KAFKA_CFG_NUM_PARTITIONS=2":                                                     "",
		"KAFKA_CFG_SSL_CLIENT_AUTH=":                                                     "",
		" KAFKA_SSL_CLIENT_AUTH=required":                                                "rename it",
		"kafka_ssl_client_auth=required":                                                 "rename it",
		"KAFKA_AUTHORISER_CLASS_NAME=hunter2":                                            "rename it to KAFKA_AUTHORIZER_CLASS_NAME",
		"KAFKA_ADMIN_USERS_FILE=/run/secrets/a":                                          "give the value itself in KAFKA_ADMIN_USERS",
		"KAFKA_CLIENT_PASSWORDS=hunter2":                                                 "no listener uses SASL",
		"KAFKA_INTER_BROKER_PASSWORD_FILE=/a":                                            "KAFKA_INTER_BROKER_PASSWORD_FILE must name a readable file",
		"KAFKA_TLS_CLIENT_AUTH=required":                                                 "no listener that uses TLS",
		"KAFKA_INITIAL_CONTROLLERS=0@a:1:x;KAFKA_NODE_ID=0":                              "ID@HOST:PORT:DIRECTORY_ID",
		"ZOOKEEPER_CONNECT=zookeeper:2181":                                               "no ZooKeeper",
		"KAFKA_SSL_TRUSTSTORE_FILENAME=a;KAFKA_LISTENER_NAME_A_SSL_CLIENT_AUTH=required": "set KAFKA_SSL_TRUSTSTORE_LOCATION",
	} {
		_, err := Load(tree(t, nil), strings.Split(variables, ";"))
		if got := fmt.Sprint(err); (err == nil) != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %s, want %q", variables, got, want)
		}
	}
	for text, refused := range map[string]bool{"ssl.client.auth=required": true, "listeners=SSL://:1": true, "num.partitions=2": false} {
		if _, err := Load(tree(t, map[string]string{"/opt/bitnami/kafka/config/server.properties": text}), nil); (err != nil) != refused {
			t.Errorf("Bitnami's file with %s: %v", text, err)
		}
	}
}
