package dynamic

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/compiler"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

var record = flag.Bool("record", false, "add the answers of the command capnp to "+answersFile)

// answersFile has what "capnp convert" has answered, for machines without it. Each line has the hash of a question, and the quoted answer.
const answersFile = "testdata/answers.txt"

// capnpConvert returns the answer of "capnp convert" for a struct in a file.
func capnpConvert(t *testing.T, stdin, formats, file, name string) []byte {
	t.Helper()
	question := fmt.Sprintf("%.8x ", sha256.Sum256([]byte(formats+name+stdin)))
	answers := types.Must(os.ReadFile(answersFile))
	_, recorded, isRecorded := strings.Cut(string(answers), question)
	if _, err := exec.LookPath("capnp"); err != nil && isRecorded {
		return []byte(types.Must(strconv.Unquote(types.Must(strconv.QuotedPrefix(recorded)))))
	}
	cmd := exec.Command("capnp", "convert", "--no-standard-import", "-I../../../compiler/std", formats, file, name)
	cmd.Stdin = strings.NewReader(stdin)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	switch {
	case err != nil:
		t.Fatalf("capnp convert %s of %.1000q: %v\n%s", formats, stdin, err, &stderr)
	case isRecorded:
	case !*record:
		t.Errorf("%s has no answer for this: run go test -record", answersFile)
	default:
		types.Fail(os.WriteFile(answersFile, fmt.Appendf(answers, "%s%q\n", question, out), 0o666))
	}
	return out
}

func compile(t *testing.T, file string) []byte {
	t.Helper()
	result, err := compiler.Config{}.Compile(file)
	if err != nil {
		t.Fatal(err)
	}
	return types.Must(result.Request.Message().Marshal())
}

// A toolType is a struct type that both this package and the C++ tool convert.
type toolType struct {
	*Schemas
	file, name string
	id         uint64
}

func loadType(t *testing.T, file, name string, id uint64) toolType {
	t.Helper()
	s := &Schemas{}
	if _, err := s.Add(compile(t, file)); err != nil {
		t.Fatal(err)
	}
	return toolType{s, file, name, id}
}

// convert runs capnp convert.
func (x toolType) convert(t *testing.T, stdin, formats string) []byte {
	t.Helper()
	return capnpConvert(t, stdin, formats, x.file, x.name)
}

// wantAlike converts JSON to a message and back, and compares the results with the C++ tool. Each reads what the other
// prints.
func (x toolType) wantAlike(t *testing.T, text string) {
	t.Helper()
	message := x.wantReadAlike(t, text)
	printed := x.print(t, message)
	if again := x.print(t, x.wantReadAlike(t, printed)); again != printed {
		t.Errorf("%s is printed as\n%s\nand after it has been read again as\n%s", text, printed, again)
	}
	if theirs := x.print(t, x.wantReadAlike(t, string(x.convert(t, text, "json:json")))); theirs != printed {
		t.Errorf("%s is printed as\n%s\nand after the tool has printed it as\n%s", text, printed, theirs)
	}
}

// wantReadAlike returns the message for JSON, and compares it with the tool's message.
func (x toolType) wantReadAlike(t *testing.T, text string) capnp.Struct {
	t.Helper()
	message, theirs := x.read(t, text), x.convert(t, text, "json:canonical")
	ours, err := capnp.Canonicalize(message)
	if err != nil || !bytes.Equal(ours, theirs) {
		t.Errorf("%s is\n%x, %v\nwant what the tool has read\n%x", text, ours, err, theirs)
	}
	return message
}

func (x toolType) print(t *testing.T, message capnp.Struct) string {
	t.Helper()
	text, err := x.Results(Method{Results: types.Branded{ID: x.id}}, message)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// read returns the message that this package reads from JSON.
func (x toolType) read(t *testing.T, text string) capnp.Struct {
	t.Helper()
	message, err := placeNew(x.Schemas, x.id, text)
	if err != nil {
		t.Fatalf("Message() of %s = %v", text, err)
	}
	return message
}

// wantSameJSON compares two texts of JSON.
func wantSameJSON(t *testing.T, call string, got, want []byte) {
	t.Helper()
	var x, y any
	if err := errors.Join(json.Unmarshal(got, &x), json.Unmarshal(want, &y)); err != nil {
		t.Fatalf("%s: %v\n%s\n%s", call, err, got, want)
	}
	if !reflect.DeepEqual(x, y) {
		t.Errorf("%s =\n%s\nwant\n%s", call, got, want)
	}
}
