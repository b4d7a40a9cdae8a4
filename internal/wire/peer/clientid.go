package peer

import (
	"strconv"
	"strings"
)

const clientIDPrefix = "quire-"

// ClientID is the client.id of a node's requests to other nodes.
func ClientID(node int32) string { return clientIDPrefix + strconv.Itoa(int(node)) }

// IsClientID reports whether id has the form of a node's. Any client can claim it.
func IsClientID(id string) bool {
	number, ok := strings.CutPrefix(id, clientIDPrefix)
	return ok && number != "" && strings.Trim(number, "0123456789") == ""
}
