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

// NodesWithOtherSeals counts the live nodes that started with none of these seals.
func (n *Node) NodesWithOtherSeals(ctx context.Context, seals []int) (count int, err error) {
	list, err := json.Marshal(seals)
	if err != nil {
		return 0, err
	}

	err = n.read.QueryRowContext(ctx, `SELECT count(*) FROM node
		WHERE seal > 0 AND seal NOT IN (SELECT jsonb_array_elements_text(?::jsonb)::BIGINT)
			AND seen > clock_timestamp() - interval '5 s'`, string(list)).Scan(&count)
	return count, err
}

// NoteSelfCheck stores what this node has found when it tried its seal.
func (n *Node) NoteSelfCheck(ctx context.Context, result []byte) error {
	n.member.selfCheck.Store(new(string(result)))
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Change)
	defer cancel()
	_, err := n.engine.control.ExecContext(ctx, `UPDATE node SET trial = ? WHERE id = ?`, string(result), n.ID)
	return err
}

// SelfChecks returns a JSON array with the last NoteSelfCheck of this node and of each live one.
// Commands that have joined the nodes are left out.
func (n *Node) SelfChecks(ctx context.Context) (array []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	err = n.read.QueryRowContext(ctx, `SELECT coalesce(json_agg(trial::json ORDER BY id), '[]')::text FROM node
		WHERE seal > 0 AND trial IS NOT NULL AND (id = ? OR seen > clock_timestamp() - interval '5 s')`, n.ID).Scan(&array)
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
