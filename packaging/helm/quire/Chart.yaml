apiVersion: v2
name: quire
description: The Kafka log in one Go binary
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.28.0-0"
