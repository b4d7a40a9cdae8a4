package private

import (
	"encoding/binary"
	"errors"
	"net/url"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AdminRequest asks for a route.
func AdminRequest(path string, query url.Values) *Message {
	return &Message{APIKey: AdminKey, Body: []byte(path + "?" + query.Encode())}
}

// AdminResponse answers an AdminRequest.
func AdminResponse(status int, body []byte) *Message {
	return &Message{APIKey: AdminKey, Body: append(binary.BigEndian.AppendUint16(nil, uint16(status)), body...)}
}

// ReadAdminResponse takes the results of sending an AdminRequest.
func ReadAdminResponse(resp kmsg.Response, err error) (body []byte, status int, _ error) {
	if err != nil {
		return nil, 0, err
	}
	if body = resp.(*Message).Body; len(body) < 2 {
		return nil, 0, errors.New("the response to an admin query has no status")
	}
	return body[2:], int(binary.BigEndian.Uint16(body)), nil
}
