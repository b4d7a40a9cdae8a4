package namerules

import (
	"encoding/asn1"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"
)

var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID",
}

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// attributeSET is one component of a name. encoding/asn1 needs the suffix.
type attributeSET []attribute

// DistinguishedName formats a DER name as Java's X500Principal.getName does (RFC 2253). Go's pkix.Name reorders
// attributes and has other keywords.
func DistinguishedName(der []byte) (string, error) {
	var name []attributeSET
	if _, err := asn1.Unmarshal(der, &name); err != nil {
		return "", fmt.Errorf("invalid distinguished name: %w", err)
	}
	var components []string
	for _, set := range slices.Backward(name) {
		var parts []string
		for _, a := range set {
			parts = append(parts, a.String())
		}
		components = append(components, strings.Join(parts, "+"))
	}
	return strings.Join(components, ","), nil
}

func (a attribute) String() string {
	keyword, known := keywords[a.Type.String()]
	if !known {
		keyword = a.Type.String()
	}
	text, isText := decodeString(a.Value)
	if !known || !isText {
		return keyword + "=#" + hex.EncodeToString(a.Value.FullBytes)
	}
	first, end := len(text)-len(strings.TrimLeft(text, " \r")), len(strings.TrimRight(text, " \r"))
	var b strings.Builder
	for i, r := range text {
		if r == 0 {
			b.WriteString(`\00`)
			continue
		}
		if i < first || i >= end || strings.ContainsRune(`,=+<>#;"\`, r) {
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	return keyword + "=" + b.String()
}

func decodeString(v asn1.RawValue) (string, bool) {
	var units []uint16
	switch v.FullBytes[0] {
	case asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagIA5String, asn1.TagGeneralString:
		return string(v.Bytes), true
	case asn1.TagT61String:
		for _, b := range v.Bytes {
			units = append(units, uint16(b))
		}
	case asn1.TagBMPString:
		for b := v.Bytes; len(b) >= 2; b = b[2:] {
			units = append(units, binary.BigEndian.Uint16(b))
		}
	default:
		return "", false
	}
	return string(utf16.Decode(units)), true
}
