apiVersion: v2
name: quire
description: The Kafka log in one Go binary
type: application
# A release replaces both versions with its tag.
version: 0.0.0
appVersion: local
kubeVersion: ">=1.28.0-0"
