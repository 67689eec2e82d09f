package vat_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/vatwork/vatwork/examples/game/gameapi"
	"github.com/vatwork/vatwork/vat"
)

// copyLog publishes a job's output, and then how the job has ended.
func copyLog(log *vat.Topic[string], output io.Reader, wait func() error) {
	lines := bufio.NewScanner(output)
	for lines.Scan() {
		log.Publish(lines.Text())
	}
	log.Close(errors.Join(lines.Err(), wait()))
}

// A log tail: a reader that comes late gets the last lines, and learns how the job has ended.
func ExampleTopic() {
	log := &vat.Topic[string]{Keep: 2}
	copyLog(log, strings.NewReader("fetching\ncompiling\nlinking\n"), func() error { return errors.New("exit status 1") })

	reader := gameapi.SpectatorFunc(func(_ context.Context, line string) error {
		fmt.Println(line)
		return nil
	})
	fmt.Println(log.Subscribe(context.Background(), reader.See))
	// Output:
	// compiling
	// linking
	// exit status 1
}
