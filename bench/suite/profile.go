package suite

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/pprof"
	"strings"
)

var notInFileNames = regexp.MustCompile(`[^a-z0-9]+`)

// profile starts profiles in the processes of a row, if Config.Profiles asks for them. stop writes the files.
func (s *benchRun) profile(row Row, peers []*process) (stop func() error, err error) {
	if s.cfg.Profiles == "" {
		return func() error { return nil }, nil
	}
	name := notInFileNames.ReplaceAllString(strings.ReplaceAll(row.What()+" "+row.System, ",", ""), "-")
	askAll := func(isEnd bool) (err error) {
		for i, p := range peers {
			_, failed := p.ask(profileRequest{filepath.Join(s.cfg.Profiles, fmt.Sprintf("%s.%d", name, i+1)), isEnd})
			err = errors.Join(err, failed)
		}
		return err
	}
	return func() error { return askAll(true) }, askAll(false)
}

// A profileRequest tells a peer to start its profiles, or to end them and write them to files that begin with Prefix.
type profileRequest struct {
	Prefix string
	IsEnd  bool
}

// A profiler profiles this process. The profiles of allocations cover its whole life.
type profiler struct{ cpu bytes.Buffer }

func (p *profiler) serve(r profileRequest) error {
	if !r.IsEnd {
		p.cpu.Reset()
		runtime.SetMutexProfileFraction(10)
		return pprof.StartCPUProfile(&p.cpu)
	}
	pprof.StopCPUProfile()
	runtime.SetMutexProfileFraction(0)
	runtime.GC() // The profile of allocations is only as recent as the last collection.
	err := os.WriteFile(r.Prefix+".cpu", p.cpu.Bytes(), 0o666)
	for _, kind := range []string{"allocs", "mutex"} {
		var b bytes.Buffer
		err = errors.Join(err, pprof.Lookup(kind).WriteTo(&b, 0), os.WriteFile(r.Prefix+"."+kind, b.Bytes(), 0o666))
	}
	return err
}
