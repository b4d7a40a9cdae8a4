package protoschema_test

// The texts of this file are in proto3, unless they begin with a line break. "A => B" is a change from A to B,
// and in "R <- A", R is the reference r.proto of A.

const optionTypes = `package p; import "google/protobuf/descriptor.proto"; message R { repeated int32 l = 1; int32 s = 2; R r = 3; }
	extend google.protobuf.FileOptions { R q = 5001; repeated R w = 5002; int32 i = 5003; } `

// oddSchemas get the same answers from both registries.
var oddSchemas = []string{
	// Syntax and editions.
	``, "\nmessage M {}", "\npackage a; package b;", "\nsyntax = 'proto4';", "\nedition = '2023'; message M {}",
	"\nedition = '2024'; export message M {}", "\nmessage M { int32 a = 1; }", "\nmessage M { extensions 1; } extend M { int32 a = 1; }",
	"\nmessage M { map<string, int32> a = 1; oneof o { int32 b = 2; } }", "\nmessage M { group G = 1 {} }",
	`message M { required int32 a = 1; }`, `message M { int32 a = 1 }`, `message M { int32 a; }`, `message M { int32 é = 1; }`,
	`message M { ; int32 a = 010; int32 b = 0X11;; };`, `enum E { A = -010; }`, `enum E { A = -0x1; }`, `message M { int32 a = 1 []; }`,
	`message message { optional optional = 1; } message optional {}`, `message M { int32 message = 1; string option = 2; bool to = 3; }`,
	"/** doc */ message M { // first\n int32 a = 1; // second\n /* third */\n }",

	// What protoc refuses.
	`message M { int32 a = 1; int32 b = 1; int32 a = 2; }`, `message M { int32 a = 0; int32 b = 19000; int32 c = 536870912; }`,
	`message M { int32 a = 4294967297; }`, `enum E {} enum F { A = 1; A = 1; }`, `enum E { A = 0; B = 0; } enum F { A = 0; }`,
	`message M {} message M {}`, `message M {} enum M {}`, `message M {} service M {}`, `service S {} service S {}`,
	`message M { message A {} message A {} enum A {} }`, `message M { oneof o { int32 a = 1; } oneof o { int32 b = 2; } }`,
	`message M { int32 user_id = 1; int32 userId = 2; optional int32 a = 3 [default = 3]; int32 _a = 4; }`,
	`message M { reserved 1, 1, 9 to 8, 0, 3 to 3, 2 to 2147483647; reserved "a", "a"; int32 a = 1; }`, `message M { reserved a; }`,
	`enum E { reserved 1 to max, 5 to 536870911, 536870911; reserved -3 to -1; A = 0; }`, `message M { reserved "a\"b"; }`,

	// Names and imports.
	`message M { Lost a = 1; }`, `message M { map<string, Lost> a = 1; }`, `extend Lost { int32 a = 1; }`,
	`package a; message M { a x = 1; }`,
	`service S { rpc R (L) returns (L); }`, `import "lost.proto"; import public "lost2.proto"; message M {}`,
	`import public "b"; import public "a"; import "b"; import public "a"; import weak "c";`,
	`import "google/protobuf/any.proto"; import "google/protobuf/any.proto"; import public "google/protobuf/empty.proto";`,
	`message M { message N {} N.X a = 1; } message N { message X {} }`, `package a.b; message M { b.M a = 1; a.b.M b = 2; }`,
	`import "google/protobuf/cpp_features.proto";`, `import "google/protobuf/java_features.proto";`,
	`import "google/protobuf/go_features.proto"; import "google/protobuf/compiler/plugin.proto";
		import "google/type/localized_text.proto";`,
	`package a; message M { .M m = 1; }`, `message M { message int32 {} int32 a = 1; }`,
	`message M { google.protobuf.Api a = 1; google.type.Decimal b = 2; confluent.type.Variant c = 3; confluent.Rule d = 4; }`,
	`message M { google.type.LocalizedText a = 1; }`, `message M { google.protobuf.compiler.Version a = 1; }`,
	`package google.type; message M { CalendarPeriod a = 1; Color b = 2; Date c = 3; DateTime d = 4; DayOfWeek e = 5; Expr f = 6;
		Fraction g = 7; Interval h = 8; LatLng i = 9; Money j = 10; Month k = 11; PhoneNumber l = 12; PostalAddress m = 13;
		Quaternion n = 14; TimeOfDay o = 15; TimeZone p = 16; }`,
	`package p; message R {} <- message M { p.R r = 1; }`, `message R {} <- import public "r.proto";`,
	`message R { option map_entry = true; string key = 1; R value = 2; } <- import "r.proto"; message M { repeated R r = 1; } message R {}`,

	// Maps and groups.
	`message M { map<float, int32> a = 1; }`, `message M { map<M, int32> a = 1; }`, `message M { map<string, int32> a = 1; AEntry b = 2; }`,
	`message M { map<int32, M> aB = 1; map<int32, M> a_Bc_ = 2; map<int32, M> _x = 3; map<bool, bytes> MY_MAP = 4; }`,
	`message M { repeated tagsEntry tags = 1; message tagsEntry { option map_entry = true; string key = 1; M value = 2; } }`,
	`message M { E e = 1; message E { option map_entry = true; string k = 1; M v = 2; } }`,
	`import "google/protobuf/struct.proto"; message M { google.protobuf.Struct.FieldsEntry x = 1; }`,
	`message M { optional group Z = 1 {} optional group A = 2 { int32 b = 2; int32 a = 1; } }`,
	`message M { oneof o { group G = 1 {} int32 a = 2; } }`,
	`message M { optional group G = 1 [deprecated = true] {} }`, `message M { optional group G = 1 { message N {} } }`,
	`message M { optional group G = 1 {} G g = 2; }`, `message M { extensions 1 to 9; } extend M { optional group G = 1 {} int32 a = 2; }`,

	// Options.
	`option java_package = 1; option java_package = 2; option foo = bar; option a.b = c; option (.x.y) = 1; option (c).(d).e = 2;`,
	`option (a) = "\u00e9\a\b\f\v\r\?\0\x7f\x80\303\251";`, `option f.(g) = 1;`, `option (f).g.(h) = 1;`, `option (a) = { b < c: 1 > };`,
	`option (a) = 1e+5;`, `option (a) = - 5;`, `option (a) = { [a.b/c.d] { e: 1 } };`, `option (a) = { b { c: 1 } b { c: 2 } d {} g: [] };`,
	`option (a) = inf; option (b) = -inf; option (c) = nan; option (d) = 1.; option (e) = .5; option (f) = -.5; option (g) = 1E5;
		option (h) = 18446744073709551615; option (i) = -0x10; option (j) = 00; option (k) = -017; option (l) = 1e-5; option (m) = 0.0005;
		option (n) = 0.0025; option (o) = 1234567.1; option (p) = 3.4e38; option (q) = 1e400; option (r) = 3.141592653589793238;`,
	`message M { int32 a = 1 [json_name = x, (y) = 1, default = 1, default = 2]; string b = 2 [default = 5];
		int32 c = 3 [(default) = "0x10"]; }`,
	"\nmessage M { optional bytes a = 1 [default = 'abc']; optional float b = 2 [default = .5]; }",
	"\nmessage M { optional double a = 1 [default = 1e+20]; }",
	"\nmessage M { optional bytes a = 1 [default = '']; }", "\nmessage M { optional bytes a = 1 [default = 'a b']; }",
	`option (confluent.file_meta) = { rules: [{ name: "n" doc: "d" expr: "e" sql: "s" }] params: { key: "k" value: "" } };`,
	`option (confluent.file_meta).doc = ""; option (.confluent.file_meta).tags = "a"; option (confluent.x) = 1; option (confluentx) = 1;`,
	`option (confluent.file_meta) = { tags: ["a", "a"] }; option (confluent.file_meta) = { tags: ["b", "a"] };`,
	`option features.enum_type = OPEN; message M { int32 a = 1 [(deprecated) = true, lazy = true, targets = TARGET_TYPE_FILE]; }`,
	optionTypes + `option (q).r.s = 1; option (q).r.s = 1; option (q).l = 3; option (q) = { l: [1, 2] }; option (i) = 2; option (i) = 1;`,
	optionTypes + `option (w).s = 1; option (p.w).s = 2; option (q) = { [i]: 1 [p.i]: 2 a: 1 Z: 2 }; option (R) = 1; option i = 1;`,
	optionTypes + `option (q) = 1; option (q).r = { a: 1 b: 2 }; option (q).r = { b: 2 a: 1 };`,

	// Changes.
	`message A {} message B {} => message B {} message A {}`, `package a; message M { M m = 1; } => package b; message M { M m = 1; }`,
	`message M { google.type.Decimal a = 1; } => message M { confluent.type.Decimal a = 1; }`,
	`message M { google.type.Date a = 1; } => message M { Date a = 1; } message Date { string year = 1; }`,
	`message M { map<int32, Lost> a = 1; } => message M { map<int32, M> a = 1; }`,
	`message M { map<int32, M> a = 1; } =>
		message M { repeated X a = 1; message X { option map_entry = true; int32 key = 1; M value = 2; } }`,
	`message M { map<int32, M> a = 1; } => message M { repeated X a = 1; message X { int32 key = 1; M value = 2; } }`,
	`message M { int32 a = 1; } => message M { repeated int32 a = 1; }`,
	`message M { int32 a = 1; } => message M { oneof o { string a = 1; } }`,
	`message M { optional group G = 1 { int32 a = 1; } } => message M { int32 a = 1; }`,
	`message M { int32 a = 1; oneof p { int32 b = 2; } } => message M { oneof o { int32 a = 1; int32 b = 2; } }`,
	`message R { R r = 1; int32 a = 2; } <- message M { R r = 1; } => message R { R r = 1; string a = 2; } <- message M { R r = 1; }`,
	`message R { int32 a = 1; } <- import public "r.proto"; => message R { string a = 1; } <- import public "r.proto";`,
}

// oddDescriptors are in Protobuf's text format, and are sent in base 64.
var oddDescriptors = []string{
	`syntax: "editions" edition: EDITION_2023 message_type { name: "M"
		field { name: "a" number: 1 type: TYPE_INT32 options { features { field_presence: IMPLICIT } } } }`,
	`syntax: "editions" edition: EDITION_2024 message_type { name: "M" }`, `syntax: "proto4" package: "" message_type { name: "M" }`,
	`message_type { name: "M" field { name: "a" number: 1 } }`, `message_type { name: "M" field { name: "a" number: 1 oneof_index: 3 } }`,
	`message_type { name: "M" field { name: "a" number: 1 type: TYPE_BYTES default_value: "\\001" } }`,
	`message_type { name: "M" field { name: "a" number: 1 type: TYPE_DOUBLE default_value: "1e+20" } }`,
	`syntax: "proto3" dependency: ["a", "b", "c"] public_dependency: 0 weak_dependency: 1 message_type { name: "M"
		field { name: "a" number: 1 type: TYPE_INT32 label: LABEL_REQUIRED } field { name: "b" number: 2 type: TYPE_INT32 oneof_index: 1 }
		field { name: "c" number: 3 type: TYPE_INT32 proto3_optional: true } oneof_decl { name: "empty" } oneof_decl { name: "o" }
		options { map_entry: false deprecated: true no_standard_descriptor_accessor: true message_set_wire_format: false } }`,
	`options { java_package: "a" java_outer_classname: "B" java_multiple_files: true java_string_check_utf8: true optimize_for: SPEED
		go_package: "c" cc_generic_services: true java_generic_services: true py_generic_services: true
		deprecated: true cc_enable_arenas: true
		objc_class_prefix: "d" csharp_namespace: "e" swift_prefix: "f" php_class_prefix: "g" php_namespace: "h\\i" ruby_package: "j"
		php_metadata_namespace: "k" features { enum_type: OPEN json_format: ALLOW enforce_naming_style: STYLE2024 } }`,
	`message_type { name: "M" field { name: "a" number: 1 type: TYPE_INT64 options { ctype: CORD packed: false jstype: JS_STRING lazy: false
		weak: false deprecated: true debug_redact: true retention: RETENTION_SOURCE targets: [TARGET_TYPE_FILE, TARGET_TYPE_ENUM]
		edition_defaults { edition: EDITION_2023 value: "1" } feature_support { edition_introduced: EDITION_2023 } } }
		extension_range { start: 5 end: 6 options { verification: DECLARATION declaration { number: 5 full_name: ".a" type: "bool" } } } }`,
}

// differences are the schemas for which Quire's answer is another, with the aspect in which it is.
var differences = map[string]string{
	// Confluent's registry accepts some texts that are not in the grammar of .proto files.
	`message a.b { int32 c-d = 1; }`:                         "acceptance",
	`message M { int32 a = -1; }`:                            "acceptance",
	`message M { reserved 1, "a"; }`:                         "acceptance",
	`message M { oneof o { map<string, int32> a = 1; } }`:    "acceptance",
	`option (a) = [1, 2];`:                                   "acceptance",
	`option (a) = b.c;`:                                      "acceptance",
	`option (a) = "\d";`:                                     "acceptance",
	"\nmessage M { optional bytes a = 1 [default = '1x']; }": "acceptance",
	// It refuses a declaration that follows a comment on the line of another.
	`message M { int32 a = 1; /* b */ int32 b = 2; }`: "acceptance",
	// It does not know this import of older Python clients, and leaves it out of a descriptor, which then lacks a type.
	`import "confluent/types/decimal.proto";`: "formatted",
	// Its normalized text is not stable, or is not in the grammar.
	`message M { oneof o {} } extend M {}`: "normalized",
	`option (a) = -0;`:                     "normalized",
	optionTypes + `option (q).(i) = 2;`:    "normalized",
}
