package plan

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/base/units"
)

var signs = map[Action]string{Create: "+", Update: "~", Delete: "-"}

// Lines has each change with its values and consequences, and then the notes. A line may have any character of a name.
func (p *Plan) Lines() (lines []string) {
	for _, c := range p.Changes {
		lines = append(lines, signs[c.Action]+" "+strings.TrimPrefix(c.ref().String(), "the "))
		for _, line := range c.lines() {
			lines = append(lines, "    "+line)
		}
		for _, d := range c.Deletions {
			lines = append(lines, "    ! "+d.String())
		}
		for _, consequence := range c.Consequences {
			lines = append(lines, "    ! "+consequence)
		}
	}
	for _, note := range p.Notes {
		lines = append(lines, "Note: "+note)
	}
	return lines
}

// Summary is a phrase such as "2 to create, 1 to change, 0 to delete".
func (p *Plan) Summary() string {
	counts := map[Action]int{}
	for _, c := range p.Changes {
		counts[c.Action]++
	}
	return fmt.Sprintf("%d to create, %d to change, %d to delete", counts[Create], counts[Update], counts[Delete])
}

func (c *Change) lines() (lines []string) {
	for _, v := range c.Values {
		if c.Action == Create {
			lines = append(lines, fmt.Sprintf("%s: %s", v.Key, v.side(v.New)))
		} else {
			lines = append(lines, fmt.Sprintf("%s: %s -> %s", v.Key, v.side(v.Old), v.side(v.New)))
		}
	}
	for _, r := range c.Rights {
		lines = append(lines, signs[r.Action]+" "+r.text)
	}
	return lines
}

func (v Value) side(value *string) string {
	switch {
	case value != nil:
		return cmp.Or(declared.WithUnit(v.Key, *value), `""`)
	case v.Default != "":
		return declared.WithUnit(v.Key, v.Default) + " (default)"
	}
	return "not set"
}

// String is a sentence.
func (d Deletion) String() string {
	if d.SilentBroker != nil {
		const format = "Broker %d does not answer, so its own defaults are not known. They can delete any records of %s."
		return fmt.Sprintf(format, *d.SilentBroker, cmp.Or(d.Topic, "the topics that it holds"))
	}
	what := "all records of " + d.Topic
	if d.Topic == "" {
		return "This can delete records of any topics that you may not describe."
	} else if d.Which != "" {
		what = fmt.Sprintf("the records of %s %s", d.Topic, d.Which)
	}
	switch {
	case d.Records == nil:
		return fmt.Sprintf("This deletes %s. They could not be counted.", what)
	case *d.Records == 0:
		return fmt.Sprintf("This deletes %s. There are none now.", what)
	case d.Estimated:
		return fmt.Sprintf("This deletes %s: about %s now.", what, units.Count(*d.Records, "record"))
	}
	return fmt.Sprintf("This deletes %s: up to %s now.", what, units.Count(*d.Records, "record"))
}
