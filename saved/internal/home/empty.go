package home

import (
	"context"
	"fmt"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// This file keeps a node from serving a kind from an empty file while its objects may be elsewhere.

// MarkShared records that a node serves kinds from a shared database.
func MarkShared(node *vatwork.Node, kinds []string) error {
	for _, kind := range kinds {
		if err := storage.SharedMarkOf(node.Data(), kind).Set(); err != nil {
			return err
		}
	}
	return nil
}

// refuseIfShared returns an error if the node has served some of the kinds from a shared database, and they weren't imported since.
// One kind's objects prove an import, because a node with a shared database has none in its file, and other kinds may have no state.
func (f *File) refuseIfShared(ctx context.Context) error {
	var kinds []string
	var marks []storage.SharedMark
	for _, kind := range f.Kinds {
		if mark := storage.SharedMarkOf(f.Node.Data(), kind); mark.IsSet() {
			kinds, marks = append(kinds, kind), append(marks, mark)
		}
	}
	for _, kind := range kinds {
		if has, err := f.hasObjects(ctx, kind); err != nil {
			return err
		} else if has {
			for _, mark := range marks {
				mark.Clear()
			}
			return nil
		}
	}
	if len(kinds) == 0 {
		return nil
	}
	return storage.RefuseEmpty(fmt.Sprintf("the objects of the kinds %q", kinds), "ServeOptions.Shared", marks...)
}

const joinPatience = time.Minute // how long a node waits for its cluster before it begins a kind in its file; beyond: saved.Serve fails

// awaitCluster returns an error unless the node has met all nodes that it was told to join, because any of them may have the kind's home.
func (f *File) awaitCluster(ctx context.Context, kind string) error {
	ctx, cancel := context.WithTimeout(ctx, joinPatience)
	defer cancel()
	if err := f.Node.Member().AwaitJoined(ctx); err != nil {
		return fmt.Errorf("saved: the kind %q may have objects in the file of another node, and %w. Start that node, or correct Config.Join. "+
			"If this is the first node of a new cluster, start it once without Config.Join", kind, err)
	}
	return nil
}
