package serde

import (
	"errors"
	"fmt"
	"strings"
	"text/scanner"

	"google.golang.org/protobuf/types/descriptorpb"
)

// The schema parsers cannot be interrupted, and their time and memory grow quadratically with depth and with long names. keeps I2
const (
	bracketsMax = 256
	// namesBytesMax bounds the total length of the full names in a Protobuf file. A full name includes the enclosing messages.
	namesBytesMax = 32 << 20
)

var errLongNames = errors.New("its names are too long")

// checkParseCost refuses a schema that exceeds bracketsMax or namesBytesMax. The text is JSON or Protobuf's language.
// Go's scanner can tokenize both, because their strings and comments end where Go's do.
func checkParseCost(text string) error {
	var s scanner.Scanner
	s.Init(strings.NewReader(text))
	s.Mode = scanner.GoTokens &^ scanner.ScanRawStrings
	s.Error = func(*scanner.Scanner, string) {}
	scopes := []int{0} // the length of the full name at each depth
	var (
		dotted  int // the length of the current dotted name
		longest int // the longest name in the current statement
		sum     int // the total length of all full names
		last    rune
	)
	for token := s.Scan(); token != scanner.EOF; token = s.Scan() {
		scope := scopes[len(scopes)-1]
		switch token {
		case scanner.Ident:
			if last != '.' && last != '(' {
				dotted = 0
			}
			dotted += len(s.TokenText())
			longest = max(longest, dotted)
			sum += scope + dotted
		case '{':
			scopes = append(scopes, scope+longest)
			longest = 0
		case '[', '<':
			scopes = append(scopes, scope)
		case '}', ']', '>':
			scopes = scopes[:max(1, len(scopes)-1)]
		case ';':
			longest = 0
		}
		last = token
		if len(scopes) > bracketsMax {
			return fmt.Errorf("it nests more than %d brackets", bracketsMax)
		}
		if sum > namesBytesMax {
			return errLongNames
		}
	}
	return nil
}

// namesBytes estimates the total length of the full names in messages and enums. scope is the length of their enclosing name.
func namesBytes(scope int, messages []*descriptorpb.DescriptorProto, enums []*descriptorpb.EnumDescriptorProto) (sum int) {
	for _, e := range enums {
		sum += (scope + len(e.GetName())) * (1 + len(e.Value))
	}
	for _, m := range messages {
		own := scope + len(m.GetName())
		sum += own*(1+len(m.Field)+len(m.Extension)+len(m.OneofDecl)) + namesBytes(own, m.NestedType, m.EnumType)
	}
	return sum
}
