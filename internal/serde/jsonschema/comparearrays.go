package jsonschema

import "strconv"

func (c *comparison) arrays(w, r *node, at *place) {
	switch {
	case r.items == nil:
	case w.items == nil:
		c.report(finding{code: "SCHEMA_ADDED", at: at, words: itemsRestricted})
	default:
		c.compare(w.items, r.items, at.then("[]"))
	}
	for i := 0; i < max(len(w.tuple), len(r.tuple)) && c.spend(1); i++ {
		item := at.then("[" + strconv.Itoa(i) + "]")
		switch {
		case i >= len(r.tuple):
			c.itemOnlyWritten(w.tuple[i], r, item)
		case i >= len(w.tuple):
			c.itemOnlyRead(w, r.tuple[i], item)
		default:
			c.compare(w.tuple[i], r.tuple[i], item)
		}
	}
	c.others(w, r, at, "ADDITIONAL_ITEMS", "items after those that it lists", at.then("[]"))
	if unique := r.keywords.Get("uniqueItems"); unique.Text() == "true" && w.keywords.Get("uniqueItems").Text() != "true" {
		c.report(finding{code: "UNIQUE_ITEMS_ADDED", at: at, words: keywordAdded, name: "uniqueItems", read: unique})
	}
}

// itemOnlyWritten checks an item of the writer's tuple that lies beyond the reader's.
func (c *comparison) itemOnlyWritten(item, r *node, at *place) {
	switch {
	case r.others != nil:
		if c.breaks(item, r.others, at) {
			c.report(finding{code: "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", at: at, words: notCoveredByReader})
		}
	case r.closed && item.kind != nothing:
		c.report(finding{code: "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL", at: at, words: itemNotAllowed})
	}
}

// itemOnlyRead checks an item of the reader's tuple that lies beyond the writer's.
func (c *comparison) itemOnlyRead(w, item *node, at *place) {
	switch {
	case w.others != nil:
		if c.breaks(w.others, item, at) {
			c.report(finding{code: "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", at: at, words: notCoveredByWriter})
		}
	case !w.closed && item.kind != anything:
		c.report(finding{code: "ITEM_ADDED_TO_OPEN_CONTENT_MODEL", at: at, words: addedToOpenTuple})
	}
}
