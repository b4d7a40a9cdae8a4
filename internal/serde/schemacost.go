package serde

import (
	"errors"
	"fmt"
	"strings"
	"text/scanner"

	"google.golang.org/protobuf/types/descriptorpb"
)

// The parsers cannot be interrupted, and need quadratic time and memory for depth and for long names. keeps I2
const (
	bracketsMax = 256
	// namesBytesMax bounds the sum of a Protobuf file's names, each with those of the messages around it.
	namesBytesMax = 32 << 20
)

var errLongNames = errors.New("its names are too long")

// checkText reads JSON or Protobuf's language. Their strings and comments end where Go's do.
func checkText(text string) error {
	var s scanner.Scanner
	s.Init(strings.NewReader(text))
	s.Mode, s.Error = scanner.GoTokens&^scanner.ScanRawStrings, func(*scanner.Scanner, string) {}
	scopes := []int{0} // the length of the full name at each depth
	var dotted, longest, sum int
	for last, token := rune(0), s.Scan(); token != scanner.EOF; last, token = token, s.Scan() {
		switch scope := scopes[len(scopes)-1]; token {
		case scanner.Ident:
			if last != '.' && last != '(' {
				dotted = 0
			}
			dotted += len(s.TokenText())
			longest, sum = max(longest, dotted), sum+scope+dotted
		case '{':
			scopes, longest = append(scopes, scope+longest), 0
		case '[', '<':
			scopes = append(scopes, scope)
		case '}', ']', '>':
			scopes = scopes[:max(1, len(scopes)-1)]
		case ';':
			longest = 0
		}
		if len(scopes) > bracketsMax {
			return fmt.Errorf("it nests more than %d brackets", bracketsMax)
		} else if sum > namesBytesMax {
			return errLongNames
		}
	}
	return nil
}

// namesBytes is about the sum of the full names in a descriptor's messages and enums, whose scope has a name of that length.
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
