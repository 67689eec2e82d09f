package compiler

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/schema"
	"capnproto.org/go/capnp/v3/std/capnp/stream"

	"github.com/vatwork/vatwork/internal/base/schema/syntax"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

var (
	projects = flag.String("schemas", "", "a `folder` with a folder for each project, whose schemas TestSameAsCapnp compares in place of ours")
	opponent = flag.String("capnp", "capnp", "the `command` of the C++ compiler")
)

func hasCapnp() bool {
	_, err := exec.LookPath(*opponent)
	return err == nil
}

// TestSameAsCapnp compiles each schema with both compilers. Both refuse it, or their requests have the same bytes in all their parts.
// It begins with a request that version 2 has written, and ends there on a machine without capnp:
//
//	capnp compile -o- --no-standard-import -Istd testdata/everything.capnp testdata/newer.capnp >testdata/request.bin
func TestSameAsCapnp(t *testing.T) {
	ours, err := Config{}.Compile("testdata/everything.capnp", "testdata/newer.capnp")
	if err != nil {
		t.Fatal(err)
	}
	compareRequests(t, "testdata", types.Must(readRequest(types.Must(os.ReadFile("testdata/request.bin")))), ours.Request)
	if !hasCapnp() && *projects == "" {
		return
	}
	roots := []string{".."}
	if *projects != "" {
		roots, _ = filepath.Glob(filepath.Join(*projects, "*"))
	}
	counts := map[outcome]int{}
	for _, root := range roots {
		files := schemasIn(t, root)
		for _, file := range files {
			counts[compare(t, file, root, importFolders(file, root, files))]++
		}
	}
	if t.Log(counts); counts[same] == 0 {
		t.Error("no schema was compiled")
	}
}

func schemasIn(t testing.TB, root string) (files []string) {
	if err := filepath.WalkDir(root, func(file string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && filepath.Ext(file) == ".capnp" {
			files = append(files, file)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return files
}

// importFolders guesses where the imports of a file begin: in the folders above it, in the standard files, or anywhere in its project.
func importFolders(file, root string, project []string) (folders []string) {
	for dir := file; dir != root; {
		dir = filepath.Dir(dir)
		folders = append(folders, dir)
	}
	folders = append(folders, "std")
	text, _ := os.ReadFile(file)
	for _, match := range regexp.MustCompile(`import\s+"(/[^"]+)"`).FindAllStringSubmatch(string(text), -1) {
		for _, other := range project {
			if dir, ok := strings.CutSuffix(other, filepath.FromSlash(match[1])); ok && !slices.Contains(folders, dir) {
				folders = append(folders, dir)
			}
		}
	}
	return folders
}

type outcome string

const (
	same    outcome = "the same"
	refused outcome = "refused by both"
	newer   outcome = "too new for this capnp"
	differs outcome = "different"
)

// newSyntax matches what capnp 0.9 says about texts with backticks, and about a value that stands for a struct.
var newSyntax = regexp.MustCompile(`Parse error|Type mismatch`)

func compare(t *testing.T, file, root string, imports []string) outcome {
	t.Helper()
	theirs, theirErr := runCapnp(file, root, imports)
	ours, err := Config{Imports: imports, Prefixes: []string{root}}.Compile(file)
	_, isExplained := errors.AsType[syntax.Errors](err)
	switch {
	case theirErr != nil && isExplained:
		if testing.Verbose() && *projects != "" {
			t.Logf("%s:\n%.200v\n%.300v", file, theirErr, err)
		}
		return refused
	case theirErr != nil && err == nil && isOld() && newSyntax.MatchString(theirErr.Error()):
		return newer
	case theirErr != nil || err != nil:
		t.Errorf("%s:\ncapnp: %.1000v\nours: %.1000v", file, theirErr, err)
		return differs
	}
	return compareRequests(t, file, theirs, ours.Request)
}

func compareRequests(t *testing.T, file string, theirs, ours schema.CodeGeneratorRequest) outcome {
	t.Helper()
	hasPositions := types.Must(theirs.CapnpVersion()).Major() >= 2
	want, got := partsOf(theirs, hasPositions), partsOf(ours, hasPositions)
	if maps.Equal(got, want) {
		return same
	}
	both := maps.Clone(got)
	maps.Copy(both, want)
	for _, part := range slices.Sorted(maps.Keys(both)) {
		if a, b := want[part], got[part]; a != b {
			at := 0
			for at < min(len(a), len(b)) && a[at] == b[at] {
				at++
			}
			t.Errorf("%s: %s differs behind %s\ncapnp: %.200s\nours:  %.200s", file, part, a[max(0, at-200):at], a[at:], b[at:])
			break
		}
	}
	return differs
}

func isOld() bool {
	version, _ := exec.Command(*opponent, "--version").Output()
	return bytes.Contains(version, []byte("version 0."))
}

func runCapnp(file, root string, imports []string) (req schema.CodeGeneratorRequest, err error) {
	args := []string{"compile", "-o-", "--no-standard-import", "--src-prefix=" + root}
	for _, dir := range imports {
		args = append(args, "-I"+dir)
	}
	out, err := exec.Command(*opponent, append(args, file)...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return req, errors.New(cmp.Or(string(exit.Stderr), exit.Error()))
	}
	if err != nil {
		return req, err
	}
	return readRequest(out)
}

func readRequest(data []byte) (req schema.CodeGeneratorRequest, err error) {
	msg, err := capnp.Unmarshal(data)
	if err != nil {
		return req, err
	}
	msg.ResetReadLimit(math.MaxUint64)
	return schema.ReadRootCodeGeneratorRequest(msg)
}

// partsOf returns the nodes, source infos and files of a request as texts. Their order in the request means nothing.
func partsOf(req schema.CodeGeneratorRequest, withPositions bool) map[string]string {
	parts := map[string]string{}
	data := func(s capnp.Struct, withoutPositions capnp.Size) string {
		if withPositions {
			return dataOf(s, s.Size().DataSize)
		}
		return dataOf(s, withoutPositions)
	}
	names := map[uint64]string{}
	for _, n := range types.Each(req.Nodes()) {
		names[n.Id()] = fmt.Sprintf("%s @%#x", types.Must(n.DisplayName()), n.Id())
		parts["node "+names[n.Id()]] = data(capnp.Struct(n), 40) + pointersOf(capnp.Struct(n), 6)
		if n.Id() == stream.StreamResult_TypeID { // capnp has this node built in, without positions.
			parts["node "+names[n.Id()]] = dataOf(capnp.Struct(n), 40)
		}
	}
	for _, info := range types.Each(req.SourceInfo()) {
		if !withPositions && (info.Id() == 0 || strings.Contains(names[info.Id()], "$")) { // Older versions lose the id of a list of parameters.
			continue
		}
		text := fmt.Sprintf("%s %q", data(capnp.Struct(info), 8), types.Must(info.DocComment()))
		for _, m := range types.Each(info.Members()) {
			text += fmt.Sprintf(", %s %q", data(capnp.Struct(m), 0), types.Must(m.DocComment()))
		}
		parts["source of "+names[info.Id()]] = strings.ReplaceAll(text, `\r\n`, `\n`) // Only capnp keeps the line ends of Windows.
	}
	for i, f := range types.Each(req.RequestedFiles()) {
		parts[fmt.Sprint("file ", i)] = dataOf(capnp.Struct(f), 8) + pointersOf(capnp.Struct(f), 2)
		if !withPositions {
			continue
		}
		uses := types.Must(types.Must(capnp.Struct(f).Ptr(2)).Struct().Ptr(0)).List()
		for j := range uses.Len() {
			parts[fmt.Sprintf("name in file %d from %d to %d", i, uses.Struct(j).Uint32(0), uses.Struct(j).Uint32(4))] = dump(uses.Struct(j).ToPtr())
		}
	}
	return parts
}

// dump returns all that a pointer leads to. It tells null from empty.
func dump(p capnp.Ptr) string {
	if s := p.Struct(); s.IsValid() {
		return "(" + dataOf(s, s.Size().DataSize) + pointersOf(s, s.Size().PointerCount) + ")"
	}
	list := p.List()
	if !list.IsValid() {
		return "null"
	}
	if data := p.Data(); len(data) > 0 {
		return fmt.Sprintf("%q", data)
	}
	items := make([]string, list.Len())
	for i := range items {
		if items[i] = dump(list.Struct(i).ToPtr()); !list.Struct(i).IsValid() {
			items[i] = fmt.Sprint(capnp.BitList(list).At(i))
		}
	}
	return "[" + strings.Join(items, " ") + "]"
}

func dataOf(s capnp.Struct, size capnp.Size) string {
	data := make([]byte, size)
	for i := range data {
		data[i] = s.Uint8(capnp.DataOffset(i))
	}
	return fmt.Sprintf("%x", data)
}

func pointersOf(s capnp.Struct, count uint16) (text string) {
	for i := range count {
		text += " " + dump(types.Must(s.Ptr(i)))
	}
	return text
}
