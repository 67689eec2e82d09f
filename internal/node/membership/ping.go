package membership

import (
	"context"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
)

// Identify returns nil if the node of a directory answers.
func Identify(ctx context.Context, directory names.Directory) error {
	x, release := kernel.Borrow(directory)
	defer release()
	_, _, err := directoryapi.Directory{Ref: x}.Identify(ctx)
	return err
}

// DirectoryOf returns the directory of names of a member, or of this node. The caller must release it.
func (m *Membership) DirectoryOf(ctx context.Context, member cluster.Member) (d directoryapi.Directory, _ error) {
	switch {
	case member.ID == m.cfg.ID:
		local := m.names.Local()
		defer local.Release()
		return directoryapi.Directory{Ref: kernel.Keep(m.vat.Load(), local)}, nil
	case member.State != cluster.Alive:
		return d, exc.New(exc.Disconnected, "", "member "+member.Name+" has "+member.State.String())
	}
	return vat.Bootstrap[directoryapi.Directory](ctx, m.vat.Load(), member.ID), nil
}

// Ping returns how long a call to a member takes, without the time to connect.
func (m *Membership) Ping(ctx context.Context, member cluster.Member) (time.Duration, error) {
	directory, err := m.DirectoryOf(ctx, member)
	if err != nil {
		return 0, err
	}
	defer directory.Release()
	if _, _, err := directory.Identify(ctx); err != nil { // This call may have to connect first.
		return 0, err
	}
	sent := time.Now()
	_, _, err = directory.Identify(ctx)
	return time.Since(sent), err
}
