package postgres

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"

	"keyward/internal/base/fault"
	"keyward/internal/services/cloudhsm/hosts"
	"keyward/internal/storage/sqlstore"
)

// Hosts returns the store of the machines that run HSMs.
func (n *Node) Hosts() hosts.Store { return hostStore{n.DB, n.log.read, n.ID, &n.requests} }

// NoteClientKey publishes the fingerprint of this node's key for HSMs, for hosts.State.
func (n *Node) NoteClientKey(ctx context.Context, fingerprint string) error {
	proof := n.ProveMessage("client key", n.ID, fingerprint)
	n.member.clientKey.Store(&clientKey{&fingerprint, proof})
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Change)
	defer cancel()
	_, err := n.engine.control.ExecContext(ctx, `UPDATE node SET client_key = ?, proof = ? WHERE id = ?`, fingerprint, proof, n.ID)
	return err
}

// hostStore implements hosts.Store.
type hostStore struct {
	db   *sqlstore.DB
	read *sql.DB
	node string
	sent *atomic.Int64 // the number of the node's last request
}

// change runs fn in a transaction that announces a change with the reference ref.
func (s hostStore) change(ctx context.Context, ref string, fn func(tx *sql.Tx) error) error {
	return s.db.Replace(ctx, hosts.Kind, ref, fn)
}

func (s hostStore) exec(ctx context.Context, ref, statement string, args ...any) error {
	return s.change(ctx, ref, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, statement, args...)
		return err
	})
}

// State implements hosts.Store.
func (s hostStore) State(ctx context.Context) (*hosts.State, error) {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	state := new(hosts.State)
	err := each(ctx, s.read, func(rows *sql.Rows) error {
		var m hosts.Machine
		var checked []byte
		err := rows.Scan(&m.ID, &m.Name, &m.Node, &m.Address, &m.Zone, &m.Beat, &checked, &state.OwnBeat)
		state.Machines = append(state.Machines, m)
		if err != nil || len(checked) == 0 {
			return err
		}
		state.Checks = append(state.Checks, hosts.Checked{Host: m.ID})
		return json.Unmarshal(checked, &state.Checks[len(state.Checks)-1])
	}, `SELECT h.id, h.name, h.node, h.address, h.zone, coalesce(n.beat, -1), h.checked, coalesce((SELECT beat FROM node WHERE id = ?), -1)
		FROM hsm_host h LEFT JOIN node n ON n.id = h.node ORDER BY h.name, h.id`, s.node)
	if err != nil || len(state.Machines) == 0 {
		return state, err
	}
	state.Places, err = s.db.Places(ctx)
	state.CorruptedPlaces = fault.Corrupted(err)
	if fault.UnlessNoProof(err) != nil {
		return nil, err
	}
	return state, errors.Join(s.readClientKeys(ctx, state), s.readReports(ctx, state))
}

func (s hostStore) readClientKeys(ctx context.Context, state *hosts.State) error {
	return each(ctx, s.read, func(rows *sql.Rows) error {
		var node, key string
		var proof []byte
		if err := rows.Scan(&node, &key, &proof); err != nil {
			return err
		}
		if s.db.HasProof("node", node, proof, "client key", node, key) {
			state.ClientKeys = append(state.ClientKeys, key)
		}
		return nil
	}, `SELECT id, client_key, proof FROM node WHERE client_key IS NOT NULL ORDER BY client_key`)
}

func (s hostStore) readReports(ctx context.Context, state *hosts.State) error {
	return each(ctx, s.read, func(rows *sql.Rows) error {
		var r hosts.Report
		var text, proof []byte
		if err := rows.Scan(&r.HsmID, &r.Host, &r.Node, &text, &proof); err != nil {
			return err
		}
		isPlaced := slices.ContainsFunc(state.Places, func(p hosts.Place) bool { return p.HsmID == r.HsmID }) ||
			slices.ContainsFunc(state.CorruptedPlaces, func(p fault.Record) bool { return p.ID() == r.HsmID })
		fromBeforeProofs := len(proof) == 0 && s.db.DemandsProofs() // of a machine that has been down since; no cause for an alarm
		if !isPlaced || fromBeforeProofs || !s.db.HasProof("hsm_report", r.HsmID, proof, reportParts(r, text)...) {
			return nil
		}
		state.Reports = append(state.Reports, r)
		return json.Unmarshal(text, &state.Reports[len(state.Reports)-1])
	}, `SELECT hsm, host, node, report, proof FROM hsm_report ORDER BY hsm`)
}

// The parts of the proofs of messages. That of a reply covers its request.

func reportParts(r hosts.Report, text []byte) []any {
	return []any{"report", r.HsmID, r.Host, r.Node, text}
}

func requestParts(r hosts.Request) []any {
	return []any{"request", r.Host, r.HsmID, r.Method, r.Body, r.Recipient, r.Sender, r.Number}
}

func replyParts(r hosts.Request, reply []byte) []any {
	return append([]any{"reply", reply}, requestParts(r)...)
}

// each calls scan for every row of a query.
func each(ctx context.Context, db *sql.DB, scan func(*sql.Rows) error, query string, args ...any) (err error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return fmt.Errorf("reading the machines of HSMs: %w", engine{}.Explain(err))
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		if err := scan(rows); err != nil {
			return fmt.Errorf("reading the machines of HSMs: %w", err)
		}
	}
	return rows.Err()
}

// Enter implements hosts.Store.
func (s hostStore) Enter(ctx context.Context, m hosts.Machine) (hosts.Machine, error) {
	wanted := m.Zone
	err := s.change(ctx, hosts.StateRef, func(tx *sql.Tx) error { // again if another machine enters at the same time
		return tx.QueryRowContext(ctx, `INSERT INTO hsm_host AS h (id, name, node, address, zone)
			SELECT ?1, ?2, ?3, ?4, coalesce(nullif(?5, ''), (SELECT zone FROM hsm_host WHERE id = ?1), (
				SELECT z FROM unnest(ARRAY['a', 'b', 'c']) AS z
				LEFT JOIN (hsm_host o JOIN node n ON n.id = o.node AND n.seen > clock_timestamp() - interval '5 s') ON o.zone = z
				GROUP BY z ORDER BY count(o.id), z LIMIT 1))
			ON CONFLICT (id) DO UPDATE SET name = excluded.name, node = excluded.node, address = excluded.address, zone = excluded.zone
			RETURNING zone`, m.ID, m.Name, m.Node, m.Address, wanted).Scan(&m.Zone)
	})
	return m, err
}

// Move implements hosts.Store.
func (s hostStore) Move(ctx context.Context, m hosts.Machine) (moved bool, err error) {
	err = s.change(ctx, hosts.StateRef, func(tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, `WITH moved AS (
			UPDATE hsm_host SET zone = ?3 WHERE id = ?1 AND node = ?2
			AND NOT EXISTS (SELECT FROM hsm_place WHERE host = ?1 AND gone = 0)
			AND NOT EXISTS (SELECT FROM hsm_host o JOIN node n ON n.id = o.node WHERE o.zone = ?3 AND n.seen > clock_timestamp() - interval '3 s')
			RETURNING id) SELECT EXISTS (SELECT FROM moved)`, m.ID, m.Node, m.Zone).Scan(&moved)
	})
	return moved, err
}

// Forget implements hosts.Store.
func (s hostStore) Forget(ctx context.Context, id string) error {
	return s.change(ctx, hosts.StateRef, func(tx *sql.Tx) error {
		for _, statement := range []string{
			`DELETE FROM hsm_report WHERE hsm IN (SELECT hsm FROM hsm_place WHERE host = ?)`,
			`DELETE FROM hsm_place WHERE host = ?`, `DELETE FROM hsm_host WHERE id = ?`,
		} {
			if _, err := tx.ExecContext(ctx, statement, id); err != nil {
				return err
			}
		}
		return nil
	})
}

// Put implements hosts.Store.
func (s hostStore) Put(ctx context.Context, p hosts.Place) error { return s.db.PutPlace(ctx, p) }

// Remove implements hosts.Store.
func (s hostStore) Remove(ctx context.Context, hsmID string) error {
	return s.exec(ctx, hosts.StateRef, `WITH place AS (DELETE FROM hsm_place WHERE hsm = ?1) DELETE FROM hsm_report WHERE hsm = ?1`, hsmID)
}

// Report implements hosts.Store.
func (s hostStore) Report(ctx context.Context, r hosts.Report) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return s.exec(ctx, hosts.StateRef, `INSERT INTO hsm_report (hsm, host, node, report, proof) VALUES (?, ?, ?, ?, ?)
		ON CONFLICT (hsm) DO UPDATE SET host = excluded.host, node = excluded.node, report = excluded.report, proof = excluded.proof`,
		r.HsmID, r.Host, r.Node, string(text), s.db.ProveMessage(reportParts(r, text)...))
}

// PutChecked implements hosts.Store.
func (s hostStore) PutChecked(ctx context.Context, c hosts.Checked) error {
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return s.exec(ctx, hosts.StateRef, `UPDATE hsm_host SET checked = ? WHERE id = ? AND node = ?`, string(text), c.Host, c.Node)
}

// Send implements hosts.Store.
func (s hostStore) Send(ctx context.Context, r *hosts.Request) error {
	r.Sender, r.Number = s.node, s.sent.Add(1)
	proof := s.db.ProveMessage(requestParts(*r)...)
	return s.change(ctx, hosts.RequestRef+r.Host, func(tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, `INSERT INTO hsm_call (host, hsm, method, request, recipient, sender, number, proof)
			VALUES (?, ?, ?, ?, ?, ?, ?, ?) RETURNING seq`, r.Host, r.HsmID, r.Method, string(r.Body), r.Recipient, r.Sender, r.Number, proof).Scan(&r.Seq)
	})
}

// Reply implements hosts.Store.
func (s hostStore) Reply(ctx context.Context, r hosts.Request) (reply []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	var proof []byte
	err = s.read.QueryRowContext(ctx, `SELECT reply, reply_proof FROM hsm_call WHERE seq = ? AND (sender, number) = (?, ?)`, // a failover may use seq again
		r.Seq, r.Sender, r.Number).Scan(&reply, &proof)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return nil, fault.ErrNotFound
	case reply != nil && !s.db.HasProof("hsm_call", strconv.FormatInt(r.Seq, 10), proof, replyParts(r, reply)...):
		return nil, fault.ErrNoProof
	}
	return reply, err
}

// Withdraw implements hosts.Store. Nobody waits for the change.
func (s hostStore) Withdraw(ctx context.Context, seq int64) error {
	return s.db.Change(ctx, nil, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `DELETE FROM hsm_call WHERE seq = ?`, seq)
		return err
	})
}

// WithdrawAll implements hosts.Store.
func (s hostStore) WithdrawAll(ctx context.Context) error {
	return s.db.Change(ctx, nil, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `DELETE FROM hsm_call`)
		return err
	})
}

// Requests implements hosts.Store.
func (s hostStore) Requests(ctx context.Context, host string) (all []hosts.Request, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	err = each(ctx, s.read, func(rows *sql.Rows) error {
		r := hosts.Request{Host: host}
		var proof []byte
		err := rows.Scan(&r.Seq, &r.HsmID, &r.Method, &r.Body, &r.Recipient, &r.Sender, &r.Number, &proof)
		isOwn := r.Recipient == s.node || r.Recipient == ""
		if err == nil && isOwn && s.db.HasProof("hsm_call", strconv.FormatInt(r.Seq, 10), proof, requestParts(r)...) {
			all = append(all, r)
		}
		return err
	}, `SELECT seq, hsm, method, request, recipient, sender, number, proof FROM hsm_call WHERE host = ? AND reply IS NULL ORDER BY seq`, host)
	return all, err
}

// Answer implements hosts.Store.
func (s hostStore) Answer(ctx context.Context, r hosts.Request, reply []byte) error {
	return s.exec(ctx, hosts.ReplyRef+strconv.FormatInt(r.Seq, 10), `UPDATE hsm_call SET reply = ?, reply_proof = ? WHERE seq = ? AND (sender, number) = (?, ?)`,
		string(reply), s.db.ProveMessage(replyParts(r, reply)...), r.Seq, r.Sender, r.Number)
}
