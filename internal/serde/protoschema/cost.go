package protoschema

import (
	"errors"
	"fmt"
	"strings"
	"text/scanner"

	"google.golang.org/protobuf/types/descriptorpb"
)

// The parser cannot be interrupted, and its time and memory grow quadratically with depth and with long names.
const (
	// BracketsMax bounds how deeply a text nests brackets of any kind.
	BracketsMax = 256
	// NamesBytesMax bounds the total length of the full names in a file. A full name includes the enclosing messages.
	NamesBytesMax = 32 << 20
	// nameBytesMax and namePartsMax bound the full name of one message, with its package, and so the cost of resolving a name.
	nameBytesMax = 1024
	namePartsMax = 100
	// textBytesMax bounds a printed schema, which indentation and full names can make much longer than its source.
	textBytesMax = 16 << 20
)

// ErrLongNames says that a schema exceeds NamesBytesMax.
var ErrLongNames = errors.New("its names are too long")

var errLongText = fmt.Errorf("it takes more than %d MiB when it is written out", textBytesMax>>20)

// CheckCost refuses a schema that exceeds BracketsMax or NamesBytesMax.
// Go's scanner can tokenize it, because its strings and comments end where Go's do.
func CheckCost(text string) error {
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
		if len(scopes) > BracketsMax {
			return fmt.Errorf("line %d, column %d: it nests more than %d brackets", s.Line, s.Column, BracketsMax)
		}
		if sum > NamesBytesMax {
			return ErrLongNames
		}
	}
	return nil
}

// checkNames refuses a file that exceeds nameBytesMax or namePartsMax.
func checkNames(f *file) error {
	var check func(m *message, bytes, parts int) error
	check = func(m *message, bytes, parts int) error {
		if bytes > nameBytesMax || parts > namePartsMax {
			return m.errorf("the full name of a package or message has more than %d bytes or %d parts", nameBytesMax, namePartsMax)
		}
		for _, nested := range m.messages {
			if err := check(nested, bytes+1+len(nested.name), parts+1); err != nil {
				return err
			}
		}
		return nil
	}
	return check(&f.top, len(f.pkg), strings.Count(f.pkg, ".")+1)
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
