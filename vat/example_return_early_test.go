package vat_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/vatwork/vatwork/examples/printing"
	"github.com/vatwork/vatwork/vat"
)

// A printer has endless paper.
type printer struct{}

func (printer) Print(ctx context.Context, text string) (printing.Job, uint32, error) {
	canceled := make(job)
	own := vat.Give(ctx, printing.NewJob(canceled))
	if err := vat.ReturnEarly(ctx, own); err != nil {
		return own, 0, err
	}
	<-canceled // Without ReturnEarly, nobody could cancel the job yet.
	return own, 7, nil
}

func (printer) Scan(context.Context, printing.Pages) error { return errors.New("the feeder is empty") }

// A job is closed when it is canceled.
type job chan struct{}

func (j job) Cancel(context.Context) error {
	close(j)
	return nil
}

// The caller cancels a job while its method runs.
func ExampleReturnEarly() {
	job, wait := printing.NewPrinter(printer{}).Print(context.Background(), "all work and no play")
	if err := job.Cancel(context.Background()); err != nil {
		fmt.Println(err)
	}
	pages, err := wait()
	fmt.Println(pages, "pages", err)
	// Output: 7 pages <nil>
}
