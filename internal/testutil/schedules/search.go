package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// A search runs one test under one schedule after another.
type search struct {
	*options
	binary        *binary
	name, pattern string
}

// try runs the schedules, several at once, up to the first failure.
func (s *search) try(workers int) (report string, ok bool, err error) {
	done, cpu := 0, time.Duration(0)
	for done < s.count && (s.cpu <= 0 || cpu < s.cpu) {
		results := make([]result, min(workers, s.count-done))
		var group errgroup.Group
		for i := range results {
			group.Go(func() (err error) {
				results[i], err = s.binary.run(s.pattern, s.schedule(done+i))
				return err
			})
		}
		if err := group.Wait(); err != nil {
			return report, false, err
		}
		for _, r := range results {
			if s.onlySimulated && r.isRealTime() {
				return report + fmt.Sprintf("skip\t%s\tno simulation\n", s.name), true, nil
			}
			if !r.ok {
				failure, err := s.explain(s.schedule(done), r)
				return report + failure + fmt.Sprintf("FAIL\t%s\tin schedule %d\n", s.name, done+1), false, err
			}
			if s.verbose || s.first.trace > 0 {
				report += r.output
			}
			if strings.Contains(r.output, "testing: warning: no tests to run") {
				return report, false, fmt.Errorf("no subtest matches %s", s.pattern)
			}
			done++
			cpu += r.cpu
		}
	}
	return report + fmt.Sprintf("ok\t%s\t%d schedules\t%.1fs\n", s.name, done, cpu.Seconds()), true, nil
}

func (s *search) schedule(i int) schedule {
	next := s.first
	next.seed += uint64(i)
	return next
}

// explain returns the output of a failed run, and the command that repeats it.
func (s *search) explain(failing schedule, r result) (string, error) {
	report := r.output + fmt.Sprintf("To repeat this schedule:\n    %s\n", s.command(failing))
	if r.isRealTime() {
		return report + "The test runs in real time, so that may take several runs.\n", nil
	}
	if !s.shrink {
		return report, nil
	}

	// Without its later delays, the run passes. Bisect for a step at which that changes.
	passes, fails := uint64(0), r.steps
	if r.hash == "" {
		fails = 1 << 40
	}
	for fails-passes > 1 {
		failing.until = (passes + fails) / 2
		r, err := s.binary.run(s.pattern, failing)
		if err != nil {
			return report, err
		}
		if r.ok {
			passes = failing.until
		} else {
			fails = failing.until
		}
	}
	if passes == 0 {
		return report + "It also fails without any delay.\n", nil
	}
	failing.until, failing.trace = fails, max(fails, 6)-5
	r, err := s.binary.run(s.pattern, failing)
	steps := regexp.MustCompile(`(?m)^schedule: step .*\n`).FindAllString(r.output, 12)
	return report + fmt.Sprintf("It passes if the delays end before step %d:\n%sTo print all later steps:\n    %s\n",
		fails, strings.Join(steps, ""), s.command(failing)), err
}

// command returns the command line that runs one schedule, from the root of the repository.
func (s *search) command(one schedule) string {
	var words []string
	if value := os.Getenv(longtests.Switch); value != "" {
		words = append(words, longtests.Switch+"="+quote(value))
	}
	words = append(words, fmt.Sprint("go run ./internal/testutil/schedules -n 1 -seed ", one.seed))
	if one.stall != defaultStall {
		words = append(words, fmt.Sprint("-stall ", one.stall))
	}
	if one.until > 0 {
		words = append(words, fmt.Sprint("-until ", one.until))
	}
	if one.trace > 0 {
		words = append(words, fmt.Sprint("-trace ", one.trace))
	}
	words = append(words, "-run", quote(s.pattern), quote(s.pkg))
	for _, flag := range s.testFlags {
		words = append(words, quote(flag))
	}
	return strings.Join(words, " ")
}

var plainWord = regexp.MustCompile(`^[\w./=,:-]+$`)

// quote protects a word from the shell.
func quote(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
