package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// An api serves JSON over HTTP. It has no state, so a client may repeat a request on any node.
type api struct{ node *vatwork.Node }

func (a api) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /accounts/{id}/bookings", a.book)
	mux.HandleFunc("GET /totals", a.totals)
	return mux
}

// book adds {"cents": N} to an account, once for each Idempotency-Key.
func (a api) book(w http.ResponseWriter, r *http.Request) {
	var body struct{ Cents int64 }
	id, key := r.PathValue("id"), r.Header.Get("Idempotency-Key")
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1024)).Decode(&body)
	if err != nil || key == "" || len(key) > saved.MaxIdempotencyKeyBytes || len(id) > saved.MaxKeyBytes {
		reply(w, http.StatusBadRequest, map[string]string{"error": "want a JSON body and an Idempotency-Key"})
		return
	}
	ctx, cancel := context.WithTimeout(vat.WithIdempotencyKey(r.Context(), key), 5*time.Second)
	defer cancel()
	var balance int64
	if err := vat.Retry(ctx, func() (err error) {
		balance, err = accounts.At(a.node, id).Add(ctx, body.Cents)
		return err
	}); err != nil {
		a.fail(w, err)
		return
	}
	reply(w, http.StatusOK, map[string]int64{"balance": balance})
}

// fail replies with an error's code. Its text may reveal the cluster's internals, so only the log gets it.
func (a api) fail(w http.ResponseWriter, err error) {
	status, code := http.StatusInternalServerError, vat.ErrorCode("internal")
	switch {
	case errors.Is(err, overdrawn), errors.Is(err, badAmount), errors.Is(err, vat.KeyReused):
		status, code = http.StatusUnprocessableEntity, vat.CodeOf(err)
	case errors.Is(err, context.DeadlineExceeded), exc.IsType(err, exc.Disconnected), exc.IsType(err, exc.Overloaded):
		status, code = http.StatusServiceUnavailable, "try again" // with the same key: the call may have run
	}
	a.node.Logger().Info("request failed", "status", status, "err", err)
	reply(w, status, map[string]vat.ErrorCode{"error": code})
}

func (a api) totals(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
	defer cancel()
	totals, err := ledgers.At(a.node, "all").Read(ctx)
	if err != nil {
		a.fail(w, err)
		return
	}
	reply(w, http.StatusOK, map[string]int64{"bookings": int64(totals.Bookings), "cents": totals.Cents})
}

func reply[T any](w http.ResponseWriter, status int, body map[string]T) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // The client may have given up.
}
