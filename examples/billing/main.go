// Command billing runs some jobs, and follows their feed to bill each one that has finished. Whatever crashes in between, no job is left out, and none is
// billed twice.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/billing/jobapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

var (
	jobKind = saved.KindOf("job", jobapi.JobMethods, func(_ context.Context, r jobapi.Status) (jobapi.JobServer, error) { return &job{r}, nil })
	byState = saved.IndexOf(jobKind, "state", 1, func(j jobapi.Status) []saved.IndexKey { return []saved.IndexKey{{j.State}} })
)

func serve(ctx context.Context, node *vatwork.Node) (*saved.Service, error) {
	return saved.Serve(ctx, node, saved.ServeOptions{}, jobKind,
		saved.KindOf("books", jobapi.BooksMethods, func(_ context.Context, r jobapi.Balance) (jobapi.BooksServer, error) { return &books{r}, nil }))
}

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) (err error) {
	node, err := vatwork.Start(ctx, vatwork.Config{Name: "billing", Data: "data/billing"})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, node.Close()) }()
	service, err := serve(ctx, node)
	if err != nil {
		return err
	}
	defer service.Close()
	if err := vatwork.Publish(ctx, node, "office", jobapi.NewOffice(office{node})); err != nil {
		return err
	}
	before, err := awaitJobs(ctx, node, 0) // Objects stay when the program ends.
	if err != nil {
		return err
	}
	for i := range uint64(3) {
		if err := saved.At[jobapi.Job](node, "job", rand.Text()).Start(ctx, 100*(i+1), 0.1); err != nil {
			return err
		}
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go func() { stop(vat.Retry(ctx, func() error { return bill(ctx, node) })) }()
	after, err := awaitJobs(ctx, node, before.Jobs+3)
	if err != nil {
		return errors.Join(err, context.Cause(ctx))
	}
	fmt.Printf("billed %d jobs for %d cents\n", after.Jobs-before.Jobs, after.Cents-before.Cents)
	return nil
}

// awaitJobs returns the balance when the books have a number of jobs.
func awaitJobs(ctx context.Context, node vatwork.Finder, jobs uint64) (balance jobapi.Balance, err error) {
	books := saved.At[jobapi.Books](node, "books", "all")
	for {
		err = vat.Retry(ctx, func() (err error) { balance, err = books.Read(ctx); return err })
		if err != nil || balance.Jobs >= jobs {
			return balance, err
		}
		time.Sleep(10 * time.Millisecond)
	}
}
