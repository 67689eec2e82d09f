//go:build linux

package cluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"golang.org/x/sys/unix"
)

// A call is what a caller has seen of a call on an object. The calls on an object are its history. It is linearizable if one order explains all
// results, and in this order no call comes after one that began when the first had already ended.
type call struct {
	Object       string // kind and key
	Do           string // what to change; "" to read
	Got          string // the result
	Began, Ended int64  // see monotonic
}

// unknown is the result of a call whose caller has not got any: it may have run.
const unknown = "?"

// never is the end of a call that may still run after all others.
const never = math.MaxInt64

// monotonic returns the time in nanoseconds by a clock that all processes of the machine share.
func monotonic() int64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		panic(err)
	}
	return t.Nano()
}

// A model says what a call does to an object that has the given state: whether it can return got, and the next state.
type model func(state, do, got string) (bool, string)

// models are the sequential specifications of the objects, by kind. All states begin empty.
var models = map[string]model{
	// A list takes each line once, and returns its number.
	"list": func(state, line, got string) (bool, string) {
		if line == "" {
			return got == state, state
		}
		lines := strings.Fields(state)
		number := slices.Index(lines, line) + 1
		if number == 0 {
			lines = append(lines, line)
			number = len(lines)
		}
		return got == unknown || got == strconv.Itoa(number), strings.Join(lines, " ")
	},
	// A register has a value, and replaces it if it is still the one that the caller expects. It returns the value that it has then.
	"register": func(state, do, got string) (bool, string) {
		if expected, next, isSwap := strings.Cut(do, ">"); isSwap && expected == state {
			state = next
		}
		return got == unknown || got == state, state
	},
	"account": addsAmounts,
	"wallet":  addsAmounts,
	"pair":    deliversInOrder,
	"shelf":   findsValues,
}

// addsAmounts is the model of an object that adds an amount, which can be negative, and returns its balance.
func addsAmounts(state, do, got string) (bool, string) {
	balance, _ := strconv.Atoi(state)
	amount, _ := strconv.Atoi(do)
	state = strconv.Itoa(balance + amount)
	return got == unknown || got == state, state
}

// patienceWithHistory is how long the search for an order may take. That of a right history takes milliseconds.
const patienceWithHistory = time.Minute

// checkHistory returns what is wrong with the history of an object, or "".
func checkHistory(calls []call) string {
	kind, _, _ := strings.Cut(calls[0].Object, "/")
	m := porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, do, got any) (bool, any) { return models[kind](state.(string), do.(string), got.(string)) },
	}
	history := make([]porcupine.Operation, len(calls))
	for i, c := range calls {
		history[i] = porcupine.Operation{Input: c.Do, Call: c.Began, Output: c.Got, Return: c.Ended, Metadata: i}
	}
	result, info := porcupine.CheckOperationsVerbose(m, history, patienceWithHistory)
	if result == porcupine.Ok {
		return ""
	}
	var longest []porcupine.Operation
	for _, some := range info.PartialLinearizationsOperations()[0] {
		if len(some) > len(longest) {
			longest = some
		}
	}
	state, isExplained := "", map[int]bool{}
	for _, o := range longest {
		_, state = models[kind](state, o.Input.(string), o.Output.(string))
		isExplained[o.Metadata.(int)] = true
	}
	text := fmt.Sprintf("%s: no order explains the results of its %d calls (%s). After %d of them it has to be %q, and then came", calls[0].Object, len(calls), result, len(longest), state)
	rest := 0
	for i, c := range calls {
		if !isExplained[i] && rest < 5 {
			rest++
			text += fmt.Sprintf("\n\t%v to %v: %q returned %q", time.Duration(c.Began), time.Duration(c.Ended), c.Do, c.Got)
		}
	}
	return text
}

// readHistories returns the calls that nodes have recorded in their folders.
func readHistories(folders []string) (all []call, _ error) {
	for _, folder := range folders {
		file, err := os.Open(filepath.Join(folder, "calls"))
		if err != nil {
			return nil, err
		}
		defer file.Close()
		for recorded := json.NewDecoder(file); ; {
			var c call
			if err := recorded.Decode(&c); err == io.EOF {
				break
			} else if err != nil {
				return nil, fmt.Errorf("%s: %w", file.Name(), err)
			}
			all = append(all, c)
		}
	}
	return all, nil
}

// checkHistories returns what is wrong with the calls on any objects.
func checkHistories(calls []call) (wrong []string) {
	histories := map[string][]call{}
	for _, c := range calls {
		histories[c.Object] = append(histories[c.Object], c)
	}
	wrong = checkBalances(histories)
	var mu sync.Mutex
	var all sync.WaitGroup
	running := make(chan struct{}, runtime.NumCPU())
	for object, history := range histories {
		if strings.HasPrefix(object, "purse/") {
			continue
		}
		running <- struct{}{}
		all.Go(func() {
			defer func() { <-running }()
			slices.SortFunc(history, func(a, b call) int { return cmp.Compare(a.Began, b.Began) })
			if text := checkHistory(history); text != "" {
				mu.Lock()
				defer mu.Unlock()
				wrong = append(wrong, text)
			}
		})
	}
	all.Wait()
	return wrong
}

// expectViolation expects one violation that contains want, or none if that is "".
func expectViolation(t *testing.T, calls []call, want string) {
	t.Helper()
	got := checkHistories(calls)
	if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || !strings.Contains(got[0], want)) {
		t.Errorf("checkHistories() = %q, want %q", got, want)
	}
}

// TestCheckHistory checks histories with different faults.
func TestCheckHistory(t *testing.T) {
	for _, tt := range []struct {
		name    string
		calls   []call
		isRight bool
	}{
		{"a list", []call{{"list/x", "a", "1", 1, 2}, {"list/x", "b", "2", 3, 4}, {"list/x", "", "a b", 5, 6}}, true},
		{"lines at the same time", []call{{"list/x", "a", "2", 1, 4}, {"list/x", "b", "1", 2, 5}, {"list/x", "", "b a", 6, 7}}, true},
		{"a line that was said twice", []call{{"list/x", "a", "1", 1, 9}, {"list/x", "b", "2", 3, 4}, {"list/x", "", "a b", 10, 11}}, true},
		{"a lost line", []call{{"list/x", "a", "1", 1, 2}, {"list/x", "b", "1", 3, 4}, {"list/x", "", "b", 5, 6}}, false},
		{"a line that came twice", []call{{"list/x", "a", "1", 1, 2}, {"list/x", "", "a a", 5, 6}}, false},
		{"an old read", []call{{"list/x", "a", "1", 1, 2}, {"list/x", "", "", 3, 4}}, false},
		{"a register", []call{{"register/x", ">a", "a", 1, 2}, {"register/x", "a>b", "b", 3, 4}, {"register/x", "a>c", "b", 5, 6}}, true},
		{"a change with unknown outcome that happened", []call{{"register/x", ">a", unknown, 1, 9}, {"register/x", "", "a", 3, 4}}, true},
		{"one that did not happen", []call{{"register/x", ">a", unknown, 1, 9}, {"register/x", ">b", "b", 2, 3}, {"register/x", "", "b", 4, 5}}, true},
		{"a late change", []call{{"register/x", ">a", unknown, 1, never}, {"register/x", ">b", "b", 2, 3}, {"register/x", "", "a", 4, 5}}, false},
		{"an account", []call{{"account/x", "-5", "-5", 1, 2}, {"account/x", "8", unknown, 1, 9}, {"account/x", "0", "3", 4, 5}}, true},
		{"an amount that came twice", []call{{"account/x", "8", unknown, 1, 3}, {"account/x", "0", "16", 4, 5}}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if wrong := checkHistory(tt.calls); wrong == "" != tt.isRight {
				t.Errorf("checkHistory() = %q, want right = %v", wrong, tt.isRight)
			}
		})
	}
}
