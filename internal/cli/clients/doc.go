// Package clients is `quire client`, which shows who sends requests to a cluster.
package clients
