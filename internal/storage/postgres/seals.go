package postgres

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"strings"
)

// NoteSeal stores the number of the seal with which this node has opened the root key.
func (n *Node) NoteSeal(ctx context.Context, seal int) error {
	n.member.seal.Store(int64(seal))
	_, err := n.engine.control.ExecContext(ctx, `UPDATE node SET seal = ? WHERE id = ?`, seal, n.ID)
	return err
}

// EarlierNodes counts the nodes of releases that know neither rotations of the root key nor external key stores.
func (n *Node) EarlierNodes(ctx context.Context) (int, error) {
	earlier, _, err := n.CannotRotate(ctx, []int{})
	return earlier, err
}

// CannotRotate counts the nodes that could not read a new secret of the root key: nodes of earlier releases, and live ones that started with
// none of these seals. Like Unconfirmed, it gives up silent nodes of earlier releases.
func (n *Node) CannotRotate(ctx context.Context, seals []int) (earlier, unsealed int, err error) {
	list, err := json.Marshal(seals)
	if err != nil {
		return 0, 0, err
	}
	_, err = n.engine.control.ExecContext(ctx, `DELETE FROM node WHERE seal IS NULL AND seen < clock_timestamp() - ? * interval '1 second'`,
		2*nodeLimits.Change.Seconds())
	if err == nil {
		err = n.read.QueryRowContext(ctx, `SELECT count(*) FILTER (WHERE seal IS NULL),
			count(*) FILTER (WHERE seal > 0 AND seal NOT IN (SELECT jsonb_array_elements_text(?::jsonb)::BIGINT) AND seen > clock_timestamp() - interval '5 s') FROM node`,
			string(list)).Scan(&earlier, &unsealed)
	}
	return earlier, unsealed, err
}

// NoteSelfCheck stores what this node has found when it tried its seal.
func (n *Node) NoteSelfCheck(ctx context.Context, result []byte) error {
	n.member.selfCheck.Store(new(string(result)))
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Change)
	defer cancel()
	_, err := n.engine.control.ExecContext(ctx, `UPDATE node SET trial = ? WHERE id = ?`, string(result), n.ID)
	return err
}

// RunsWithoutSelfCheck reports whether a node of 0.4.0 runs, or did in the last 20 seconds. Such nodes call NoteSeal, but not NoteSelfCheck.
func (n *Node) RunsWithoutSelfCheck(ctx context.Context) (runs bool, err error) {
	err = n.read.QueryRowContext(ctx, `SELECT EXISTS (SELECT FROM node WHERE seal > 0 AND trial IS NULL AND seen > clock_timestamp() - interval '20 s')`).Scan(&runs)
	return runs, err
}

// MayWriteUnproved reports whether a process of a release without proofs has a row. A silent one keeps it for a minute, or for its grace.
func (n *Node) MayWriteUnproved(ctx context.Context) (may bool, err error) {
	err = n.read.QueryRowContext(ctx, `SELECT EXISTS (SELECT FROM node WHERE proof IS NULL)`).Scan(&may)
	return may, err
}

// SelfChecks returns a JSON array with the last NoteSelfCheck of this node and of each live one. It has null for a node of an earlier release.
// Commands that have joined the nodes are left out.
func (n *Node) SelfChecks(ctx context.Context) (array []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	err = n.read.QueryRowContext(ctx, `SELECT coalesce(json_agg(trial::json ORDER BY id), '[]')::text FROM node
		WHERE seal IS DISTINCT FROM 0 AND (id = ? OR seen > clock_timestamp() - interval '5 s')`, n.ID).Scan(&array)
	return array, err
}

// NodeIDs returns the IDs of the nodes that use a database.
func NodeIDs(ctx context.Context, url string) (_ []string, err error) {
	config, err := parseURL(url)
	if err != nil {
		return nil, err
	}
	db := sql.OpenDB(anyServer{config: config})
	defer func() { err = errors.Join(err, db.Close()) }()
	var ids string
	err = db.QueryRowContext(ctx, `SELECT coalesce(string_agg(id, ' ' ORDER BY id), '') FROM node`).Scan(&ids)
	return strings.Fields(ids), err
}
