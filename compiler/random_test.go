package compiler

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/base/schema/syntax"
	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

var (
	runs       = flag.Int("runs", 200, "the number of seeds for TestRandomLayouts. TestMutations has twice as many, and ten times in long tests")
	withMutant = flag.Bool("mutants", false, "let TestMutations compare with capnp")
)

// compileText compiles a schema with the name a.capnp. It can import and embed the files in testdata.
func compileText(text string) (*Result, error) {
	return Config{ReadFile: func(file string) ([]byte, error) {
		if filepath.Base(file) == "a.capnp" {
			return []byte(text), nil
		}
		return fs.ReadFile(os.DirFS("testdata"), filepath.Base(file))
	}}.Compile("a.capnp")
}

const header = "@0xe5d4c3b2a1908f00;\n"

// randomStruct returns a schema with a struct of unions and groups in each other, and with a value of it.
func randomStruct(r *rand.Rand) string {
	kinds := [][2]string{{"Void", "void"}, {"Bool", "true"}, {"Bool", "true"}, {"UInt8", "201"}, {"Int8", "-3"}, {"UInt16", "515"}, {"Float32", "1.5"},
		{"UInt64", "77"}, {"Text", `"t"`}}
	count, maxDepth := 0, 1+r.IntN(3)
	var members func(depth int, isUnion bool) (text, value string)
	members = func(depth int, isUnion bool) (text, value string) {
		var values []string
		for i := range 2 + r.IntN(3) {
			count++
			name, kind := fmt.Sprint("f", count), kinds[r.IntN(len(kinds))]
			switch choice := r.IntN(5 + depth); {
			case choice > 2 || depth == maxDepth:
				text, values = text+name+" @? :"+kind[0]+";\n", append(values, name+" = "+kind[1])
			case i == 0 && !isUnion:
				inner, v := members(depth+1, true)
				text, values = text+"union {\n"+inner+"}\n", append(values, v)
			default:
				inner, v := members(depth+1, choice > 0)
				text, values = text+name+" :"+[]string{"group", "union"}[min(1, choice)]+" {\n"+inner+"}\n", append(values, name+" = ("+v+")")
			}
		}
		if isUnion {
			return text, values[r.IntN(len(values))]
		}
		return text, strings.Join(values, ", ")
	}
	text, value := members(0, false)
	for _, ordinal := range r.Perm(strings.Count(text, "?")) {
		text = strings.Replace(text, "?", fmt.Sprint(ordinal), 1)
	}
	return header + "struct S {\n" + text + "}\nconst s :S = (" + value + ");\n"
}

// TestRandomLayouts compares random structs with capnp. Without it, their digest shows that they are still as they were when both agreed.
func TestRandomLayouts(t *testing.T) {
	dir, digest, counts := t.TempDir(), sha256.New(), map[outcome]int{}
	for seed := range *runs {
		text := randomStruct(rand.New(rand.NewPCG(uint64(seed), 0)))
		if result, err := compileText(text); err == nil {
			fmt.Fprint(digest, partsOf(result.Request, true))
		}
		if hasCapnp() {
			counts[compareText(t, dir, text)]++
		}
	}
	t.Log(counts)
	const want = "7100bbbd6859a53c"
	if got := fmt.Sprintf("%.8x", digest.Sum(nil)); got != want && *runs == 200 {
		t.Errorf("the digest is %s, want %s", got, want)
	}
}

func compareText(t *testing.T, dir, text string) outcome {
	t.Helper()
	file := filepath.Join(dir, "a.capnp")
	types.Fail(os.WriteFile(file, []byte(text), 0o666))
	return compare(t, file, dir, []string{"std"})
}

// TestMutations removes, repeats and replaces words of a schema, mostly by others of their kind.
func TestMutations(t *testing.T) {
	longtests.Extra(t)
	dir, compiled := t.TempDir(), 0
	types.Fail(os.CopyFS(dir, os.DirFS("testdata")))
	whole := string(types.Must(os.ReadFile("testdata/everything.capnp")))
	words := regexp.MustCompile(`\w+|"[^"\n]*"|\S`).FindAllStringIndex(whole, -1)
	count := longtests.Pick(2, 10) * *runs
	for seed := range count {
		r := rand.New(rand.NewPCG(uint64(seed), 0))
		at, other := words[r.IntN(len(words))], words[r.IntN(len(words))]
		for seed%4 > 0 && whole[at[0]]>>5 != whole[other[0]]>>5 {
			other = words[r.IntN(len(words))]
		}
		word, replacement := whole[at[0]:at[1]], whole[other[0]:other[1]]
		replacement = []string{"", word + " " + replacement, replacement, replacement, replacement}[r.IntN(5)]
		text := whole[:at[0]] + replacement + whole[at[1]:]
		if checkAnyText(t, text) {
			compiled++
		}
		if *withMutant && compareText(t, dir, text) == differs {
			t.Logf("seed %d: %s«%s»%s", seed, whole[max(0, at[0]-30):at[0]], replacement, whole[at[1]:min(len(whole), at[1]+30)])
		}
	}
	if compiled < count/20 {
		t.Errorf("only %d schemas compile, so the mutations test little but the parser", compiled)
	}
}

func FuzzCompile(f *testing.F) {
	for _, file := range schemasIn(f, "testdata") {
		f.Add(string(types.Must(os.ReadFile(file))))
	}
	for _, m := range mistakes {
		f.Add(header + m.text)
	}
	f.Fuzz(func(t *testing.T, text string) { checkAnyText(t, text) })
}

// checkAnyText checks that a text gets errors with places, or else compiles, and means the same after formatting.
func checkAnyText(t *testing.T, text string) (compiles bool) {
	t.Helper()
	result, err := compileText(text)
	if all, _ := errors.AsType[syntax.Errors](err); err != nil && len(all) == 0 {
		t.Fatalf("the error has no place: %v\n%s", err, text)
	}
	formatted, errFormat := syntax.Format("a.capnp", []byte(text))
	if errFormat == nil {
		if again, err := syntax.Format("a.capnp", formatted); err != nil || string(again) != string(formatted) {
			t.Fatalf("formatting twice: %v\n%s\nbecomes\n%s", err, formatted, again)
		}
	}
	if err != nil {
		return false
	}
	again, err := compileText(string(formatted))
	if err != nil || fmt.Sprint(partsOf(again.Request, false)) != fmt.Sprint(partsOf(result.Request, false)) {
		t.Fatalf("formatting changes the meaning: %v, %v\n%s\nbecomes\n%s", errFormat, err, text, formatted)
	}
	return true
}
