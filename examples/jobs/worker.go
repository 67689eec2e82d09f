package main

import (
	"context"
	"strings"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/jobs/jobapi"
	"github.com/vatwork/vatwork/vat"
)

// pace is the time that a worker takes for a word.
const pace = 200 * time.Millisecond

// A worker is an ordinary actor. It keeps each job's output in memory, until an hour after the last word.
type worker struct{ outputs map[string]jobapi.Output }

func (w *worker) Run(ctx context.Context, job, text string) (jobapi.Output, error) {
	if x, ok := w.outputs[job]; ok {
		return x, nil
	}
	words := strings.Fields(text)
	if _, err := vat.ActorOf(ctx).After(time.Duration(len(words))*pace+time.Hour, func(context.Context) { delete(w.outputs, job) }); err != nil {
		return jobapi.Output{}, err
	}
	topic := &vat.Topic[jobapi.Word]{Keep: len(words)}
	if _, err := vat.ActorOf(ctx).After(0, func(ctx context.Context) { speak(vat.GoUntilShutdown(ctx), words, topic) }); err != nil {
		return jobapi.Output{}, err
	}
	w.outputs[job] = jobapi.NewOutput(output{topic})
	return w.outputs[job], nil
}

// speak stands for the real work. A worker that starts over produces the same words, so readers can keep their positions.
func speak(ctx context.Context, words []string, topic *vat.Topic[jobapi.Word]) {
	for i, text := range words {
		select {
		case <-time.After(pace):
			topic.Publish(jobapi.Word{Number: uint32(i + 1), Text: text})
		case <-ctx.Done():
			return
		}
	}
	topic.Close(nil)
}

type output struct{ topic *vat.Topic[jobapi.Word] }

func (o output) Read(ctx context.Context, after uint32, reader jobapi.Reader) error {
	return o.topic.Subscribe(ctx, func(ctx context.Context, word jobapi.Word) error {
		if word.Number <= after {
			return nil
		}
		return reader.Word(ctx, word)
	})
}

func serveWorker(ctx context.Context, node *vatwork.Node) error {
	w, err := vat.Spawn[jobapi.Worker](node.Vat(), jobapi.WorkerMethods, func() jobapi.WorkerServer { return &worker{map[string]jobapi.Output{}} })
	if err != nil {
		return err
	}
	return vatwork.Publish(ctx, node, "worker", w, vatwork.InGroup())
}
