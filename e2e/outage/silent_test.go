//go:build long

package outage

import (
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"keyward/internal/api/operatorclient"
	"keyward/internal/operator"
)

// onInstallation has the flags of commands that open the database.
const onInstallation = ` --database "$DATABASE" --seal-key "$SEAL_KEY"`

// inDatabase runs a statement that returns one value.
func inDatabase[T any](w *world, statement string) (value T) {
	w.t.Helper()
	conn, err := pgx.Connect(w.t.Context(), w.database)
	if err == nil {
		defer func() { _ = conn.Close(w.t.Context()) }()
		err = conn.QueryRow(w.t.Context(), statement).Scan(&value)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	return value
}

// addSilence makes the database believe that a cut-off node has been silent for longer. It returns the end of the node's grace.
func (w *world) addSilence(n *node, interval string) time.Time {
	return inDatabase[time.Time](w, `UPDATE node SET seen = seen - interval '`+interval+`'
		WHERE trial::json ->> 'node' LIKE '%`+n.port()+`%' RETURNING seen + grace`)
}

// port returns the part of a node's name that differs from the others.
func (n *node) port() string { return n.Endpoint[strings.LastIndexByte(n.Endpoint, ':'):] }

// outputOf returns all that a command prints, whatever its exit status.
func (n *node) outputOf(command string) string {
	return n.Shell(n.T.TempDir(), command+" 2>&1 || echo status $?", "")
}

func TestCommandsNameSilentNodes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{nodes: 2, grace: longGrace, shared: true})
	first, silent := w.nodes[0], w.nodes[1]
	key := first.createKey()
	administer(t, first).session("role")
	const revoke = "keyward admin sign-in revoke --role role"
	first.Await("a revocation that all nodes confirm", func() bool {
		out := first.outputOf(revoke)
		return strings.HasPrefix(out, "Sessions revoked") && !strings.Contains(out, "may serve")
	})

	silent.cutOff()
	if out := first.outputOf(revoke); !strings.Contains(out, silent.port()) {
		t.Errorf("a node that was just cut off is not named:\n%s", out)
	}
	end := w.addSilence(silent, "2 minutes").Add(time.Second - 1).UTC().Format(time.RFC3339)
	// This is how all releases tidy.
	inDatabase[int](w, `WITH gone AS (DELETE FROM node WHERE seen < clock_timestamp() - interval '1 minute' RETURNING id) SELECT count(*) FROM gone`)
	for _, c := range []struct{ command, also string }{
		{"keyward doctor", "has not reached the database"},
		{revoke, "Sessions revoked"},
		{"keyward admin rotate-root-key", "rotated the root key"},
		{"keyward admin replace-secrets", "revoked all sessions"},
		{"keyward admin locate-key " + key + onInstallation, "status 75"},
		{"keyward admin backup --close --to ." + onInstallation, "was not closed"},
		{"keyward admin recover --replace" + onInstallation, "AWS_ACCESS_KEY_ID"}, // last, because it deletes the test's access key
	} {
		out := strings.Join(strings.Fields(first.outputOf(c.command)), " ")
		if !strings.Contains(out, silent.port()) || !strings.Contains(out, "until "+end) || !strings.Contains(out, c.also) {
			t.Errorf("%s does not name the silent node and %s:\n%s", c.command, end, out)
		}
	}
	silent.reconnect()
}

func TestGraceEndsForOtherNodes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{nodes: 3, grace: longGrace, shared: true})
	first, stopped, killed := w.nodes[0], w.nodes[1], w.nodes[2]
	user := administer(t, first).user("user") // has no permission for the call
	grace := func() (out operator.GetOutageGraceOutput) {
		first.Await("an answer", func() bool {
			return operatorclient.New(first.configAs(user)).Call(t.Context(), "GetOutageGrace", &operator.GetOutageGraceInput{}, &out) == nil
		})
		return out
	}
	stopped.Stop()
	killed.Kill()
	if rows := inDatabase[int](w, `SELECT count(*) FROM node`); rows != 2 {
		t.Errorf("after one of three nodes has stopped, there are %d rows", rows)
	}
	w.addSilence(killed, "9 minutes")
	if out := grace(); *out.Seconds != 600 || len(out.SilentNodes) != 1 || !strings.Contains(out.SilentNodes[0], killed.port()) {
		t.Errorf("the grace is %d seconds, and the silent nodes are %q", *out.Seconds, out.SilentNodes)
	}
	w.addSilence(killed, "1 minute")
	if out := grace(); len(out.SilentNodes) != 0 {
		t.Errorf("after the grace: %q", out.SilentNodes)
	}
	first.Shell(t.TempDir(), "keyward admin backup --close --to ."+onInstallation, "")
}
