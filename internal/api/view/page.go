package view

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	maxPage     = 1 << 20 // a page ends after this many bytes, but has at least one item
	firstItems  = 4       // the size of the first read, which is used to estimate the size of an item
	hiddenItems = 50      // the size of a read if all items so far were hidden from the caller
)

// ReadPage reads a page from the store, and ends it after about maxPage bytes. The optional callback keep filters the items.
func ReadPage[T any](page store.Page, keep func(*T) bool, read func(store.Page) (items []T, next string, err error)) ([]T, string, error) {
	all, leftOut := []T{}, 0
	var size byteCount
	encoder := json.NewEncoder(&size)
	for {
		count := firstItems
		if len(all) == 0 && leftOut > 0 {
			count = hiddenItems
		} else if len(all) > 0 {
			count = max(1, (maxPage-int(size))/max(1, int(size)/len(all)))
		}
		items, next, err := read(store.Page{Limit: min(count, page.Limit-len(all)), Cursor: page.Cursor})
		if err != nil {
			return nil, "", err
		}
		end := len(items) == 0
		if keep != nil {
			found := len(items)
			items = slices.DeleteFunc(items, func(item T) bool { return !keep(&item) })
			leftOut += found - len(items)
		}
		all = append(all, items...)
		for i := range items {
			if err := encoder.Encode(&items[i]); err != nil {
				return nil, "", err
			}
		}
		if next == "" || end || len(all) >= page.Limit || size >= maxPage {
			return all, next, nil
		}
		page.Cursor = next
	}
}

// byteCount is an io.Writer that only counts bytes.
type byteCount int

func (c *byteCount) Write(data []byte) (int, error) {
	*c += byteCount(len(data))
	return len(data), nil
}

// EachNode visits the known nodes of a cluster, or of all clusters if cluster is "". It reads pageSize of them at a time.
func EachNode(ctx context.Context, from store.Store, cluster string, pageSize int, visit func(*record.Node)) error {
	for page := (store.Page{Limit: pageSize}); ; {
		nodes, next, err := from.Nodes(ctx, cluster, page)
		for i := range nodes {
			visit(&nodes[i])
		}
		if err != nil || next == "" {
			return err
		}
		page.Cursor = next
	}
}
