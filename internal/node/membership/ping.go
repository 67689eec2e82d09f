package membership

import (
	"context"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/vat/names"
)

// Identify returns nil if the node of a directory answers.
func Identify(ctx context.Context, directory names.Directory) error {
	answer, release := directory.Identify(ctx, nil)
	defer release()
	_, err := answer.Struct()
	return err
}

// DirectoryOf returns the directory of names of a member, or of this node. The caller must release it.
func (m *Membership) DirectoryOf(ctx context.Context, member cluster.Member) (names.Directory, error) {
	switch {
	case member.ID == m.cfg.ID:
		return m.names.Local(), nil
	case member.State != cluster.Alive:
		return names.Directory{}, exc.New(exc.Disconnected, "", "member "+member.Name+" has "+member.State.String())
	}
	return names.Directory(m.vat.Load().Bootstrap(ctx, member.ID)), nil
}

// Ping returns how long a call to a member takes, without the time to connect.
func (m *Membership) Ping(ctx context.Context, member cluster.Member) (time.Duration, error) {
	directory, err := m.DirectoryOf(ctx, member)
	if err != nil {
		return 0, err
	}
	defer directory.Release()
	if err := Identify(ctx, directory); err != nil { // This call may have to connect first.
		return 0, err
	}
	sent := time.Now()
	err = Identify(ctx, directory)
	return time.Since(sent), err
}
