// Package schemas is `quire schema`. It is a client of the cluster's own schema registry, or of any with Confluent's API.
package schemas
