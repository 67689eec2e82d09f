package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"capnproto.org/go/capnp/v3"
	"github.com/spf13/cobra"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved"
)

// A stuckMessage is a line of "vatnode saved messages".
type stuckMessage struct {
	From      textOrBytes `json:"from"`
	To        textOrBytes `json:"to"`
	ID        string      `json:"id"`
	Method    string      `json:"method"`
	Node      string      `json:"node"`
	State     string      `json:"state"` // running, waiting or failing
	Sent      time.Time   `json:"sent"`
	Queued    uint32      `json:"queued"`
	Failures  uint32      `json:"failures"`
	RetryAt   time.Time   `json:"retryAt,omitzero"`
	LastError string      `json:"lastError,omitempty"`
}

func newSavedMessagesCommand() *cobra.Command {
	var limit uint32
	var retry bool
	cmd := withJSON(newQuickQuery(&cobra.Command{
		Use:   "messages [KIND[/KEY]]",
		Short: "List or retry undelivered messages between durable objects",
		Long: `Lists the first message from each sender to each receiver, if it has failed or is over a second old. The argument
selects the messages from or to a kind or an object. QUEUED includes the later ones that wait for it. STATE is one of:
  running  it is being delivered: see "vatnode calls" on the receiver's node
  waiting  the receiver is unreachable or busy
  failing  the receiver's method has failed, and is retried after a pause of up to an hour

The sender's node keeps failures in memory. After the sender has moved, they start over with the next attempt.`,
		Example: "  vatnode saved messages --data data/one\n  vatnode saved messages account/bob --retry --data data/one",
	}, func(ctx context.Context, q *query, args []string) error {
		kind, key, _ := strings.Cut(strings.Join(args, ""), "/")
		limit := cmp.Or(limit, math.MaxUint32)
		all, total, incomplete := askHosts(ctx, q, "", "messages", showMessage, func(host storeapi.Host) ([]storeapi.StuckMessage, uint64, []uint16, error) {
			return host.StuckMessages(ctx, kind, key, limit, retry)
		})
		if len(all) == 0 && incomplete != nil {
			return incomplete
		}
		if len(all) == 0 && kind != "" && !saved.IsServed(ctx, q, kind) { // Messages may wait for just such a kind.
			return q.noKind(ctx, kind)
		}
		slices.SortFunc(all, func(a, b stuckMessage) int { return cmp.Or(a.Sent.Compare(b.Sent), cmp.Compare(a.ID, b.ID)) })
		all = all[:min(uint64(len(all)), uint64(limit))]
		if more := total - uint64(len(all)); more > 0 {
			defer fmt.Fprintf(q.log, "vatnode: %d more messages are stuck: --limit shows more\n", more)
		}
		return errors.Join(printTable(q, all, "FROM\tTO\tID\tMETHOD\tSTATE\tAGE\tQUEUED\tFAILURES\tLAST ERROR", stuckMessage.row), incomplete)
	}))
	cmd.Flags().Uint32Var(&limit, "limit", 100, "how many messages to list; 0 for all")
	cmd.Flags().BoolVar(&retry, "retry", false, "retry all selected messages now")
	return cmd
}

func showMessage(m storeapi.StuckMessage, node string) stuckMessage {
	shown := stuckMessage{
		From: append([]byte(m.SenderKind+"/"), m.Sender...), To: append([]byte(m.Kind+"/"), m.Key...), ID: strconv.FormatUint(m.Number, 10),
		Method: m.Method, Node: node, State: "waiting", Sent: storeapi.Time(m.Sent), Queued: m.Queued, Failures: m.Failures,
		RetryAt: storeapi.Time(m.RetryAt), LastError: m.LastError,
	}
	if m.IsRunning {
		shown.State = "running"
	} else if m.RetryAt != 0 {
		shown.State = "failing"
	}
	return shown
}

func (m stuckMessage) row() []string {
	return []string{
		quoteIfUnclear(string(m.From)), quoteIfUnclear(string(m.To)), m.ID, m.Method, m.State,
		time.Since(m.Sent).Round(time.Second).String(), fmt.Sprint(m.Queued), fmt.Sprint(m.Failures), m.LastError,
	}
}

func newSavedDropMessageCommand() *cobra.Command {
	var andLater bool
	cmd := newQuickQuery(&cobra.Command{
		Use:   "drop-message KIND/KEY ID",
		Short: "Delete an undelivered message",
		Long: `Deletes a message that "vatnode saved messages" lists, given its sender and ID, so that the next one can be delivered.
The sender is not told. A message that is running, or whose acknowledgment was lost, may take effect all the same.`,
		Example: "  vatnode saved drop-message account/alice 1798516721000000042 --data data/one",
	}, func(ctx context.Context, q *query, args []string) error {
		var x inspector
		if err := x.choose(ctx, q, args[0]); err != nil {
			return err
		}
		number, err := strconv.ParseUint(args[1], 10, 64)
		if err != nil {
			return fmt.Errorf(`%.40q: want an ID that "vatnode saved messages" prints`, args[1])
		}
		return x.atOwner(ctx, func(host storeapi.Host, _ capnp.Client) error {
			n, err := host.DropMessage(ctx, x.kind, x.key, number, andLater)
			if err != nil {
				return err
			}
			return q.printLine(n, fmt.Sprint("dropped messages: ", n))
		})
	})
	cmd.Flags().BoolVar(&andLater, "and-later", false, "also delete the sender's later messages to the same receiver")
	return cmd
}
