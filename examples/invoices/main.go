// Command invoices runs a node with two kinds of durable object. Invoices charge accounts when they are due.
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

var kinds = []saved.AnyKind{
	saved.Implement(accounts, AccountMethods, openAccount),
	saved.Implement(invoices, InvoiceMethods, openInvoice),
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
		pool.SetMaxIdleConns(17) // Avoid reconnecting under load.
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
	if _, err := saved.Serve(ctx, node, options, kinds...); err != nil {
		log.Fatal(err)
	}
	if err := node.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
