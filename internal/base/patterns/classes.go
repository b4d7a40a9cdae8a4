package patterns

import (
	"strings"
	"sync"
	"unicode"
)

var (
	anyRune       = runeSet{{0, unicode.MaxRune}}
	printable     = spans(" ~")
	javaLineEnds  = spans("\n\n\r\r\u0085\u0085\u2028\u2029")
	ecmaLineEnds  = spans("\n\n\r\r\u2028\u2029")
	ecmaSpace     = union(inTables(unicode.Zs), spans("\t\r\u2028\u2029\ufeff\ufeff"))
	javaBlank     = union(inTables(unicode.Zs), spans("\t\t\u180e\u180e"))
	javaVertical  = union(javaLineEnds, spans("\n\r"))
	separatorsC0  = spans("\x1c\x1f")
	noBreakSpaces = spans("\u00a0\u00a0\u2007\u2007\u202f\u202f")
)

// posixClasses have Java's meaning without its flag U. The names are in lower case.
var posixClasses = map[string]string{
	"lower": "az", "upper": "AZ", "ascii": "\x00\x7f", "alpha": "azAZ", "digit": "09", "alnum": "azAZ09", "punct": "!/:@[`{~",
	"graph": "!~", "print": " ~", "blank": "  \t\t", "cntrl": "\x00\x1f\x7f\x7f", "xdigit": "09afAF", "space": "  \t\r",
	"word": "azAZ09__",
}

// blocks has the common ones of Unicode's blocks, for which Go has no table.
var blocks = map[string]string{
	"basiclatin": "\x00\x7f", "latin1supplement": "\u0080\u00ff", "latinextendeda": "\u0100\u017f", "latinextendedb": "\u0180\u024f",
	"combiningdiacriticalmarks": "\u0300\u036f", "greek": "\u0370\u03ff", "cyrillic": "\u0400\u04ff", "hebrew": "\u0590\u05ff",
	"arabic": "\u0600\u06ff", "devanagari": "\u0900\u097f", "thai": "\u0e00\u0e7f", "latinextendedadditional": "\u1e00\u1eff",
	"hiragana": "\u3040\u309f", "katakana": "\u30a0\u30ff", "cjkunifiedideographs": "\u4e00\u9fff", "hangulsyllables": "\uac00\ud7af",
}

var nameSeparators = strings.NewReplacer("_", "", "-", "", " ", "")

func normalized(name string) string { return strings.ToLower(nameSeparators.Replace(name)) }

// unicodeClasses has Unicode's categories, scripts and properties, and the classes that the dialects derive from them, by normalized name.
var unicodeClasses = sync.OnceValue(func() map[string]runeSet {
	all := map[string]runeSet{}
	for _, tables := range []map[string]*unicode.RangeTable{unicode.Categories, unicode.Scripts, unicode.Properties} {
		for name, table := range tables {
			all[normalized(name)] = inTables(table)
		}
	}
	for alias, name := range unicode.CategoryAliases {
		all[normalized(alias)] = all[normalized(name)]
	}
	define := func(names string, parts ...runeSet) {
		set := union(parts...)
		for name := range strings.FieldsSeq(names) {
			all[name] = set
		}
	}
	define("any all", anyRune)
	define("ascii", spans(posixClasses["ascii"]))
	define("l1", spans("\x00\u00ff"))
	define("assigned javadefined", all["cn"].negated())
	define("lowercase lower javalowercase", all["ll"], all["otherlowercase"])
	define("uppercase upper javauppercase", all["lu"], all["otheruppercase"])
	define("titlecase javatitlecase", all["lt"])
	define("alphabetic alpha javaalphabetic", all["l"], all["nl"], all["otheralphabetic"], all["lower"], all["upper"])
	define("javaletter", all["l"])
	define("javadigit", all["nd"])
	define("javaletterordigit ld", all["l"], all["nd"])
	define("javaspacechar", all["z"])
	define("javaisocontrol", all["cc"])
	define("javawhitespace", all["z"].without(noBreakSpaces), spans("\t\r"), separatorsC0)
	define("alnum", all["alpha"], all["nd"])
	define("space", all["whitespace"])
	define("blank", all["zs"], only('\t'))
	define("xdigit hexdigit", all["nd"], all["hexdigit"])
	define("graph", union(all["z"], all["cc"], all["cs"], all["cn"]).negated())
	define("print", all["graph"], all["zs"])
	define("word", all["alnum"], all["m"], all["pc"], all["joincontrol"])
	define("javaboundary", all["ld"], all["mn"], only('_'))
	define("pythonword", all["l"], all["n"], only('_'))
	define("pythonspace", all["space"], separatorsC0)
	return all
})

// shorthand returns the class \d, \s or \w.
func (t *translator) shorthand(letter rune) runeSet {
	name := map[rune]string{'d': "digit", 's': "space", 'w': "word"}[letter]
	switch {
	case t.language == javaScript && letter == 's':
		return ecmaSpace
	case !t.flags.unicodeClasses:
		return spans(posixClasses[name])
	case t.language == python && letter != 'd':
		return unicodeClasses()["python"+name]
	}
	return unicodeClasses()[name]
}

// property returns the class that \p{name} stands for. It takes the names of both Java and JavaScript in either.
func (t *translator) property(name string) (_ runeSet, known bool) {
	key, value, hasKey := strings.Cut(normalized(name), "=")
	if !hasKey {
		key, value = "", key
	}
	switch key {
	case "":
	case "block", "blk":
		value = "in" + value
	case "script", "sc", "generalcategory", "gc":
		value = "is" + value
	default:
		return nil, false
	}
	if ends := posixClasses[value]; ends != "" && t.language == java && !t.flags.unicodeClasses {
		return spans(ends), true
	}
	if block, isBlock := strings.CutPrefix(value, "in"); isBlock && blocks[block] != "" {
		return spans(blocks[block]), true
	}
	set, known := unicodeClasses()[strings.TrimPrefix(value, "is")]
	return set, known
}

// isOnlyJavas reports whether JavaScript refuses the name of a class.
func isOnlyJavas(name string) bool {
	switch name {
	case "Digit", "Alnum", "Punct", "Graph", "Print", "Blank", "Cntrl", "XDigit", "Space":
		return true
	}
	hasPrefix := strings.HasPrefix(name, "Is") || strings.HasPrefix(name, "In") || strings.HasPrefix(name, "java")
	return hasPrefix && name != "Initial_Punctuation"
}
