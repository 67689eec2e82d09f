// Command invoices runs a node of the tutorial's second part. Invoices charge accounts when they are due.
package main

import (
	"context"
	"database/sql"
	"flag"
	"log"
	"os/signal"
	"syscall"

	_ "github.com/lib/pq"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/postgres"
)

// serve hosts accounts and invoices until the node stops, and returns the index of pending invoices.
func serve(ctx context.Context, node *vatwork.Node, options saved.ServeOptions) (*saved.Index[InvoiceState], error) {
	accounts := saved.KindOf("account", AccountMethods, openAccount)
	invoices := saved.KindOf("invoice", InvoiceMethods, func(_ context.Context, s InvoiceState) (InvoiceServer, error) {
		return &invoice{s, node}, nil
	})
	pending := saved.IndexOf(invoices, "pending", 1, pendingKeys)
	_, err := saved.Serve(ctx, node, options, accounts, invoices)
	return pending, err
}

func main() {
	name := flag.String("name", "one", "the node's name")
	database := flag.String("database", "", "PostgreSQL address; without one, the node stores objects in a file")
	flag.Parse()
	var options saved.ServeOptions
	if *database != "" {
		pool, err := sql.Open("postgres", *database)
		if err != nil {
			log.Fatal(err)
		}
		options.Shared = postgres.New(pool, postgres.Options{Store: "invoices"})
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	cfg := vatwork.Config{Name: *name, Data: "data/" + *name}
	cfg.Schemas = append(cfg.Schemas, RegisterSchema) // for vatnode
	node, err := vatwork.Start(ctx, cfg)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := serve(ctx, node, options); err != nil {
		log.Fatal(err)
	}
	if err := node.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
