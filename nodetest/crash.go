package nodetest

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// crash ends a process at one instant, and its host too if powerOff is set. The process's goroutines then wind down
// without network and database, in a data directory that the next run doesn't use.
func (s *Simulation) crash(p *process, powerOff bool) {
	// The clock only moves while all goroutines are blocked, so no file is half written at an instant of our own.
	s.mu.Lock()
	s.copies++
	copied, pause := filepath.Join(s.folder, fmt.Sprint(p.name, "#", s.copies)), time.Duration(s.copies)
	s.mu.Unlock()
	time.Sleep(pause)
	if !p.isRunning() {
		return
	}
	if powerOff {
		s.world.Notef("power off %s", p.name)
	} else {
		s.world.Notef("crash %s", p.name)
	}
	p.machine.Crash()
	p.sockets.Kill(powerOff)
	if err := copyFolder(p.node.Data(), copied); err != nil {
		s.t.Errorf("node %s: %v", p.name, err)
	}
	s.mu.Lock()
	s.folders[p.data] = copied
	s.mu.Unlock()
	p.cancel()
	s.tasks.Go(func() { _ = p.dismantle() })
}

// currentFolder returns where the files of a data directory are now.
func (s *Simulation) currentFolder(data string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.folders[data], data)
}

// copyFolder is like os.CopyFS, but keeps the modes, which nodes check.
func copyFolder(from, to string) error {
	return filepath.WalkDir(from, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		target := filepath.Join(to, path[len(from):])
		switch {
		case entry.IsDir():
			return os.Mkdir(target, info.Mode().Perm())
		case entry.Type() == fs.ModeSymlink:
			link, err := os.Readlink(path)
			if err != nil {
				return err
			}
			return os.Symlink(link, target)
		case entry.Type().IsRegular():
			return copyFile(path, target, info.Mode().Perm())
		}
		return nil
	})
}

func copyFile(from, to string, mode fs.FileMode) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return cmp.Or(err, out.Close())
}
