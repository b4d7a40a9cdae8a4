package kerberos

import (
	"bytes"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Name is the mechanism's name.
const Name = "GSSAPI"

// A context token (RFC 4121) is [APPLICATION 0] around the OID of Kerberos, a token id and a Kerberos message.
const (
	kerberosOID   = "\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02"
	requestHeader = kerberosOID + "\x01\x00"
	replyHeader   = kerberosOID + "\x02\x00"
)

func contextToken(header string, message []byte) []byte {
	return asn1tools.AddASNAppTag(append([]byte(header), message...), 0)
}

func parseContextToken(header string, token []byte) (message []byte, ok bool) {
	var outer asn1.RawValue
	if _, err := asn1.Unmarshal(token, &outer); err != nil {
		return nil, false
	}
	return bytes.CutPrefix(outer.Bytes, []byte(header))
}

// noSecurityLayer is the bit by which the server offers, and the client chooses, authentication alone.
const noSecurityLayer = 1

// A side is who sends a wrap token.
type side struct {
	flags byte
	usage uint32
}

var (
	initiator = side{0, keyusage.GSSAPI_INITIATOR_SEAL}
	acceptor  = side{1, keyusage.GSSAPI_ACCEPTOR_SEAL}
)

// layerToken returns the signed offer or choice of no security layer.
func (s side) layerToken(key types.EncryptionKey, sequence int64) ([]byte, error) {
	etype, err := crypto.GetEtype(key.KeyType)
	if err != nil || key.KeyType == etypeID.RC4_HMAC || key.KeyType == etypeID.DES3_CBC_SHA1_KD {
		return nil, fmt.Errorf("the session key has encryption type %d; only AES is supported", key.KeyType)
	}
	t := gssapi.WrapToken{Flags: s.flags, EC: uint16(etype.GetHMACBitLength() / 8), SndSeqNum: uint64(uint32(sequence)), Payload: []byte{noSecurityLayer, 0, 0, 0}}
	if err := t.SetCheckSum(key, s.usage); err != nil {
		return nil, err
	}
	return t.Marshal()
}

// checkLayerToken verifies the counterpart of layerToken. An authorization id in it is ignored.
func (s side) checkLayerToken(token []byte, key types.EncryptionKey) error {
	if len(token) > gssapi.HdrLen { // Windows and Heimdal rotate the body
		body := token[gssapi.HdrLen:]
		n := int(binary.BigEndian.Uint16(token[6:])) % len(body)
		token = slices.Concat(token[:gssapi.HdrLen], body[n:], body[:n])
	}
	var t gssapi.WrapToken
	if err := t.Unmarshal(token, s == acceptor); err != nil {
		return fmt.Errorf("invalid wrap token: %w", err)
	}
	if ok, _ := t.Verify(key, s.usage); !ok { // its error holds the right checksum
		return errors.New("the wrap token has a wrong checksum")
	}
	if len(t.Payload) < 4 || t.Payload[0]&noSecurityLayer == 0 {
		return errors.New("SASL security layers are not supported; use TLS")
	}
	return nil
}
