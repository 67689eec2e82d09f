package main

import (
	"context"
	"errors"
	"math/rand/v2"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/jobs/jobapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

var jobs = saved.Declare[jobapi.Job, jobapi.JobState]("job")

// A job is a durable object. Its state can't hold references, so it holds its worker's name.
type job struct{ jobapi.JobState }

func openJob(_ context.Context, state jobapi.JobState) (jobapi.JobServer, error) {
	return &job{state}, nil
}

func (j *job) Start(ctx context.Context, text string) error {
	if j.Text != "" && j.Text != text {
		return errors.New("the job has started with another text")
	}
	j.Text = text
	if err := saved.StartWrite(ctx, saved.Recipe(j.JobState)); err != nil {
		return err
	}
	_, err := j.Output(ctx)
	return err
}

// Output asks the job's worker for the output. If that worker is gone, another one starts over.
func (j *job) Output(ctx context.Context) (jobapi.Output, error) {
	if j.Text == "" {
		return jobapi.Output{}, errors.New("the job has not started")
	}
	workers, err := vatwork.Members[jobapi.Worker](ctx, saved.Node(ctx), "worker")
	if len(workers) == 0 { // A partial list comes with an error, but will do.
		return jobapi.Output{}, err
	}
	worker := workers[rand.IntN(len(workers))]
	for _, w := range workers {
		if w.HolderName == j.Worker {
			worker = w
		}
	}
	if worker.HolderName != j.Worker {
		j.Worker = worker.HolderName
		if err := saved.StartWrite(ctx, saved.Recipe(j.JobState)); err != nil {
			return jobapi.Output{}, err
		}
	}
	output := worker.Object.Run(ctx, saved.Key(ctx), j.Text) // waits for the commit
	vat.Go(ctx)
	// Returning the reference would keep Run going, but Start drops it. So wait, or the end of Start would cancel Run.
	return vat.Give(ctx, output), output.Resolve(ctx)
}

// Share returns a link for viewers. It replaces an earlier one.
func (j *job) Share(ctx context.Context) (string, error) {
	link, grant := saved.Grant(ctx, "viewers", saved.Only(jobapi.ViewerMethods), saved.Only(jobapi.OutputMethods))
	return link, saved.StartWrite(ctx, grant)
}

// Unshare revokes the link, and ends the streams that its holders are reading.
func (j *job) Unshare(ctx context.Context) error {
	return saved.StartWrite(ctx, saved.RevokeGrant("viewers"))
}

// serveJobs hosts jobs, and gives the owner its own. Without a shared database, they are in the node's file.
func serveJobs(ctx context.Context, node *vatwork.Node, shared saved.SlotDatabase, owner transport.VatID) error {
	vatwork.PublishFor(node, "job", func(_ context.Context, client transport.VatID) (jobapi.Job, error) {
		if client != owner {
			return jobapi.Job{}, errors.New("unknown client")
		}
		return jobs.At(node, string(client)), nil
	})
	_, err := saved.Serve(ctx, node, saved.ServeOptions{Shared: shared}, saved.Implement(jobs, jobapi.JobMethods, openJob))
	return err
}
