package manage

import (
	"fmt"
	"strings"
	"testing"
)

var resetFiles = map[string]string{
	"t,0,12\nt,1,0\n":                                   "t-0=12 t-1=0",
	"TOPIC,PARTITION,OFFSET\r\nt,0,12\r\n":              "t-0=12",
	"Offsets\n,,\nOffset,note,Topic,Partition\n12,,t,0": "t-0=12",
	"sep=;\nt;0;12;\n":                                  "t-0=12",
	"t\t0\t12\n":                                        "t-0=12",
	"\"g\",\"5\",0,12\nother,5,0,1\n":                   "5-0=12",
	"t,0,12\nt,1,\n":                                    "line 2: the offset is empty",
	"t\t\t12\nt\t1\t3\n":                                "line 1: the partition is empty",
	",0,12\n":                                           "line 1: the topic is empty",
	"t,0,12\n\nt,0,12\n":                                "lines 1 and 3 both set partition 0 of topic t",
	"t,0,1.200\n":                                       `line 1: the offset "1.200" is not a whole number`,
	"t;0;1,200\n":                                       `line 1: the offset "1,200" is not a whole number`,
	"t,0,-1\n":                                          `line 1: the offset "-1" is not`,
	"t,4294967296,1\n":                                  "line 1: the partition 4294967296 is too large",
	"t,0,7\nt,1,1,200\n":                                "line 2: expected TOPIC,PARTITION,OFFSET",
	"t,0,1,200\n":                                       "no row is for group g",
	"topic,partition,offset,offset\n":                   "line 1: the header needs exactly one column OFFSET",
	"":                                                  "no row is for group g",
}

func TestResetFile(t *testing.T) {
	for text, want := range resetFiles {
		rows, err := ParseResetFile(text, "g")
		var got []string
		for _, r := range rows {
			got = append(got, fmt.Sprintf("%s=%d", r.TopicPartition, r.Offset))
		}
		if err == nil && strings.Join(got, " ") != want || err != nil && !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: %v, %v; want %s", text, got, err, want)
		}
	}
}

func FuzzResetFile(f *testing.F) {
	for text := range resetFiles {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		rows, _ := ParseResetFile(text, "g")
		for _, r := range rows {
			if r.Topic == "" || r.Partition < 0 || r.Offset < 0 || !strings.Contains(text, fmt.Sprint(r.Offset)) {
				t.Errorf("%+v is not in the file", r)
			}
		}
	})
}
