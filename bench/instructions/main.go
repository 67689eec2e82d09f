package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

var (
	only     = flag.String("only", "", "measure only the rows that match this `regexp`")
	profiles = flag.String("profile", "", "keep Cachegrind's files in this `directory`, for cg_annotate")
	oneRow   = flag.String("row", "", "run the row with this `name` without valgrind, and print its total allocations and bytes")
	times    = flag.Int("n", 1000, "the number of operations for -row")
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	command := printTable
	if *oneRow != "" {
		command = runRow
	}
	if err := command(); err != nil {
		log.Fatal(err)
	}
}

func printTable() error {
	selected, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	dir := *profiles
	if dir == "" {
		dir, err = os.MkdirTemp("", "instructions")
		defer os.RemoveAll(dir)
	} else {
		err = os.MkdirAll(dir, 0o777)
	}
	if err != nil {
		return err
	}
	fmt.Println("| Operation | Instructions | Outside Go's runtime | Allocations | Bytes |\n| --- | --- | --- | --- | --- |")
	for _, r := range rows {
		if !selected.MatchString(r.name) {
			continue
		}
		short, err := count(dir, r.name, r.n/4)
		if err != nil {
			return err
		}
		long, err := count(dir, r.name, r.n/4+r.n)
		if err != nil {
			return err
		}
		n := float64(r.n)
		fmt.Printf("| %s | %.0f | %.0f | %.1f | %.0f |\n", r.name, (long.instructions-short.instructions)/n,
			(long.outsideRuntime-short.outsideRuntime)/n, (long.allocations-short.allocations)/n, (long.bytes-short.bytes)/n)
	}
	return nil
}

// A cost has the totals of one process.
type cost struct{ instructions, outsideRuntime, allocations, bytes float64 }

// count runs n operations of a row under Cachegrind, which writes its file to dir.
func count(dir, name string, n int) (c cost, err error) {
	self, err := os.Executable()
	if err != nil {
		return c, err
	}
	file := filepath.Join(dir, fmt.Sprintf("%s.%d", strings.ReplaceAll(name, " ", "-"), n))
	cmd := exec.Command("valgrind", "--quiet", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file="+file,
		self, "-row", name, "-n", strconv.Itoa(n))
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=off", "GODEBUG=asyncpreemptoff=1")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return c, fmt.Errorf("%s: %w\n%s", name, err, &stderr)
	}
	profile, err := os.ReadFile(file)
	if err != nil {
		return c, err
	}
	if _, err := fmt.Sscan(string(out), &c.allocations, &c.bytes); err != nil {
		return c, fmt.Errorf("%s: reading its allocations: %w", name, err)
	}
	c.instructions, c.outsideRuntime = sumProfile(string(profile))
	if c.instructions == c.outsideRuntime {
		return c, errors.New("the binary has no symbols: use go build, because go run strips them")
	}
	return c, nil
}

// sumProfile adds up a file of Cachegrind, in which "fn=NAME" is followed by a "LINE COUNT" for each of the function's lines.
func sumProfile(profile string) (all, outsideRuntime float64) {
	inRuntime := false
	for line := range strings.Lines(profile) {
		var number, count float64
		if strings.HasPrefix(line, "fn=") {
			inRuntime = strings.HasPrefix(line, "fn=runtime.")
		} else if _, err := fmt.Sscan(line, &number, &count); err == nil {
			all += count
			if !inRuntime {
				outsideRuntime += count
			}
		}
	}
	return all, outsideRuntime
}

func runRow() error {
	i := slices.IndexFunc(rows, func(r row) bool { return r.name == *oneRow })
	if i < 0 {
		return fmt.Errorf("there is no row %q", *oneRow)
	}
	w := new(world)
	if err := errors.Join(rows[i].run(context.Background(), w, *times), w.close()); err != nil {
		return err
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	fmt.Println(m.Mallocs, m.TotalAlloc)
	return nil
}
