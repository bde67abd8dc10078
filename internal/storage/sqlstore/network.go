package sqlstore

import (
	"context"
	"encoding"
	"errors"
	"net/netip"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/network"
)

// Network returns the store of VPCs, subnets, security groups, network ACLs and network interfaces.
func (db *DB) Network() network.Store { return networks{networkReader{db.read}, db} }

type networks struct {
	networkReader
	db *DB
}

const (
	vpcColumns       = `account, region, id, version, cidr, is_default, dns, tags`
	subnetColumns    = `account, region, id, version, vpc_id, zone, cidr, is_default, options, acl_id, acl_association, tags`
	groupColumns     = `account, region, id, version, vpc_id, name, description, requester, retired, rules, tags`
	aclColumns       = `account, region, id, version, vpc_id, is_default, entries, tags`
	interfaceColumns = `account, region, id, version, vpc_id, subnet_id, zone, address, mac, groups, description, requester,
		source_dest_check, client_token, created_ms, tags`

	inScope = ` WHERE account = ? AND region = ?`
	byID    = inScope + ` AND id = ?`
)

// Regions implements network.Store.
func (s networks) Regions(ctx context.Context, account string) ([]string, error) {
	return queryAll(ctx, s.db.read, scanValue[string], `SELECT region FROM kms_key_count WHERE account = ?1 AND keys > 0
		UNION SELECT region FROM key_store WHERE account = ?1 UNION SELECT region FROM cluster WHERE account = ?1
		UNION SELECT region FROM backup WHERE account = ?1 UNION SELECT region FROM vpc WHERE account = ?1`, account)
}

func (s networks) ManagedInterfaces(ctx context.Context, requester string) ([]*network.Interface, error) {
	return queryAll(ctx, s.db.read, scanInterface, `SELECT `+interfaceColumns+` FROM network_interface
		WHERE requester = ? AND requester <> '' ORDER BY created_ms, id`, requester)
}

func (s networks) Change(ctx context.Context, event *audit.Event, fn func(network.Tx) error) error {
	return s.db.changeUncached(ctx, event, NetworkStore, func(t transaction) error { return fn(networkTx{networkReader{t}, t}) })
}

// networkReader reads from the pool of reading connections, or in a transaction.
type networkReader struct{ q queryer }

func (r networkReader) VPC(ctx context.Context, scope arn.Scope, id string) (*network.VPC, error) {
	v, err := scanVPC(r.q.QueryRowContext(ctx, `SELECT `+vpcColumns+` FROM vpc`+byID, scope.Account, scope.Region, id))
	return v, asNotFound(err)
}

func (r networkReader) VPCs(ctx context.Context, scope arn.Scope) ([]*network.VPC, error) {
	return queryAll(ctx, r.q, scanVPC, `SELECT `+vpcColumns+` FROM vpc`+inScope+` ORDER BY id`, scope.Account, scope.Region)
}

func (r networkReader) Subnet(ctx context.Context, scope arn.Scope, id string) (*network.Subnet, error) {
	s, err := scanSubnet(r.q.QueryRowContext(ctx, `SELECT `+subnetColumns+` FROM subnet`+byID, scope.Account, scope.Region, id))
	return s, asNotFound(err)
}

func (r networkReader) Subnets(ctx context.Context, scope arn.Scope) ([]*network.Subnet, error) {
	return queryAll(ctx, r.q, scanSubnet, `SELECT `+subnetColumns+` FROM subnet`+inScope+` ORDER BY id`, scope.Account, scope.Region)
}

func (r networkReader) Group(ctx context.Context, scope arn.Scope, id string) (*network.Group, error) {
	g, err := scanGroup(r.q.QueryRowContext(ctx, `SELECT `+groupColumns+` FROM security_group`+byID, scope.Account, scope.Region, id))
	return g, asNotFound(err)
}

func (r networkReader) Groups(ctx context.Context, scope arn.Scope) ([]*network.Group, error) {
	return queryAll(ctx, r.q, scanGroup, `SELECT `+groupColumns+` FROM security_group`+inScope+` ORDER BY id`, scope.Account, scope.Region)
}

func (r networkReader) ACL(ctx context.Context, scope arn.Scope, id string) (*network.ACL, error) {
	a, err := scanACL(r.q.QueryRowContext(ctx, `SELECT `+aclColumns+` FROM network_acl`+byID, scope.Account, scope.Region, id))
	return a, asNotFound(err)
}

func (r networkReader) ACLs(ctx context.Context, scope arn.Scope) ([]*network.ACL, error) {
	return queryAll(ctx, r.q, scanACL, `SELECT `+aclColumns+` FROM network_acl`+inScope+` ORDER BY id`, scope.Account, scope.Region)
}

func (r networkReader) InterfaceAt(ctx context.Context, scope arn.Scope, vpcID string, at netip.Addr) (*network.Interface, error) {
	i, err := scanInterface(r.q.QueryRowContext(ctx, `SELECT `+interfaceColumns+` FROM network_interface`+inScope+
		` AND vpc_id = ? AND address = ?`, scope.Account, scope.Region, vpcID, at.String()))
	return i, asNotFound(err)
}

func (r networkReader) Interface(ctx context.Context, scope arn.Scope, id string) (*network.Interface, error) {
	i, err := scanInterface(r.q.QueryRowContext(ctx, `SELECT `+interfaceColumns+` FROM network_interface`+byID, scope.Account, scope.Region, id))
	return i, asNotFound(err)
}

func (r networkReader) Interfaces(ctx context.Context, scope arn.Scope, subnetID string) ([]*network.Interface, error) {
	query, args := `SELECT `+interfaceColumns+` FROM network_interface`+inScope, []any{scope.Account, scope.Region}
	if subnetID != "" {
		query, args = query+` AND subnet_id = ?`, append(args, subnetID)
	}
	return queryAll(ctx, r.q, scanInterface, query+` ORDER BY created_ms, id`, args...)
}

func scanVPC(row scanner) (*network.VPC, error) {
	var v network.VPC
	err := row.Scan(&v.Scope.Account, &v.Scope.Region, &v.ID, &v.Version, asText{&v.CIDR}, &v.Default, asJSON(&v.DNS), asJSON(&v.Tags))
	return &v, err
}

func scanSubnet(row scanner) (*network.Subnet, error) {
	var s network.Subnet
	err := row.Scan(&s.Scope.Account, &s.Scope.Region, &s.ID, &s.Version, &s.VpcID, &s.Zone, asText{&s.CIDR}, &s.Default,
		asJSON(&s.Options), &s.ACL, &s.Association, asJSON(&s.Tags))
	return &s, err
}

func scanACL(row scanner) (*network.ACL, error) {
	var a network.ACL
	err := row.Scan(&a.Scope.Account, &a.Scope.Region, &a.ID, &a.Version, &a.VpcID, &a.Default, asJSON(&a.Entries), asJSON(&a.Tags))
	return &a, err
}

func scanGroup(row scanner) (*network.Group, error) {
	var g network.Group
	err := row.Scan(&g.Scope.Account, &g.Scope.Region, &g.ID, &g.Version, &g.VpcID, &g.Name, &g.Description,
		&g.Requester, &g.Retired, asJSON(&g.Rules), asJSON(&g.Tags))
	return &g, err
}

func scanInterface(row scanner) (*network.Interface, error) {
	var i network.Interface
	err := row.Scan(&i.Scope.Account, &i.Scope.Region, &i.ID, &i.Version, &i.VpcID, &i.SubnetID, &i.Zone, asText{&i.Address}, &i.MAC,
		asJSON(&i.Groups), &i.Description, &i.Requester, &i.SourceDestCheck, &i.ClientToken, asMillis(&i.Created), asJSON(&i.Tags))
	return &i, err
}

// networkTx implements network.Tx.
type networkTx struct {
	networkReader
	transaction
}

const networkSettings = "network of "

// useSetting begins the names of the settings of FirstUse, which end with the Region.
func useSetting(account string) string { return networkSettings + account + " in " }

// UsedRegions implements network.Tx.
func (t networkTx) UsedRegions(account string) (n int, err error) {
	err = t.QueryRowContext(context.Background(), `SELECT count(*) FROM setting WHERE name LIKE ?`, useSetting(account)+"%").Scan(&n)
	return n, err
}

// FirstUse implements network.Tx with a setting for each scope.
func (t networkTx) FirstUse(scope arn.Scope) (bool, error) {
	err := t.insert(`INSERT INTO setting (name, value) VALUES (?, ?)`, useSetting(scope.Account)+scope.Region, []byte("used"))
	if errors.Is(err, fault.ErrExists) {
		return false, nil
	}
	return err == nil, err
}

func (t networkTx) InsertVPC(v *network.VPC) error {
	return t.insert(`INSERT INTO vpc (`+vpcColumns+`) VALUES (?, ?, ?, ?, ?, ?, ?, ?)`,
		v.Scope.Account, v.Scope.Region, v.ID, v.Version, v.CIDR.String(), v.Default, asJSON(&v.DNS), asJSON(&v.Tags))
}

func (t networkTx) InsertSubnet(s *network.Subnet) error {
	return t.insert(`INSERT INTO subnet (`+subnetColumns+`) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
		s.Scope.Account, s.Scope.Region, s.ID, s.Version, s.VpcID, s.Zone, s.CIDR.String(), s.Default, asJSON(&s.Options),
		s.ACL, s.Association, asJSON(&s.Tags))
}

func (t networkTx) InsertGroup(g *network.Group) error {
	return t.insert(`INSERT INTO security_group (`+groupColumns+`) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
		g.Scope.Account, g.Scope.Region, g.ID, g.Version, g.VpcID, g.Name, g.Description, g.Requester, g.Retired,
		asJSON(&g.Rules), asJSON(&g.Tags))
}

func (t networkTx) InsertACL(a *network.ACL) error {
	return t.insert(`INSERT INTO network_acl (`+aclColumns+`) VALUES (?, ?, ?, ?, ?, ?, ?, ?)`,
		a.Scope.Account, a.Scope.Region, a.ID, a.Version, a.VpcID, a.Default, asJSON(&a.Entries), asJSON(&a.Tags))
}

func (t networkTx) InsertInterface(i *network.Interface) error {
	return t.insert(`INSERT INTO network_interface (`+interfaceColumns+`) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
		i.Scope.Account, i.Scope.Region, i.ID, i.Version, i.VpcID, i.SubnetID, i.Zone, i.Address.String(), i.MAC, asJSON(&i.Groups),
		i.Description, i.Requester, i.SourceDestCheck, i.ClientToken, millis(i.Created), asJSON(&i.Tags))
}

// update updates a record and increments its version. It returns fault.ErrConflict if the stored version is not *version.
func (t networkTx) update(table string, scope arn.Scope, id string, version *int64, columns string, values ...any) error {
	if err := requireStorable(values...); err != nil {
		return err
	}
	values = append(values, scope.Account, scope.Region, id, *version)
	err := t.swap(`UPDATE `+table+` SET version = version + 1, `+columns+byID+` AND version = ?`, values...)
	if err == nil {
		*version++
	}
	return err
}

func (t networkTx) UpdateVPC(v *network.VPC) error {
	return t.update("vpc", v.Scope, v.ID, &v.Version, `dns = ?, tags = ?`, asJSON(&v.DNS), asJSON(&v.Tags))
}

func (t networkTx) UpdateSubnet(s *network.Subnet) error {
	return t.update("subnet", s.Scope, s.ID, &s.Version, `options = ?, acl_id = ?, acl_association = ?, tags = ?`,
		asJSON(&s.Options), s.ACL, s.Association, asJSON(&s.Tags))
}

func (t networkTx) UpdateGroup(g *network.Group) error {
	return t.update("security_group", g.Scope, g.ID, &g.Version, `retired = ?, rules = ?, tags = ?`,
		g.Retired, asJSON(&g.Rules), asJSON(&g.Tags))
}

func (t networkTx) UpdateACL(a *network.ACL) error {
	return t.update("network_acl", a.Scope, a.ID, &a.Version, `entries = ?, tags = ?`, asJSON(&a.Entries), asJSON(&a.Tags))
}

func (t networkTx) UpdateInterface(i *network.Interface) error {
	return t.update("network_interface", i.Scope, i.ID, &i.Version, `groups = ?, description = ?, source_dest_check = ?, tags = ?`,
		asJSON(&i.Groups), i.Description, i.SourceDestCheck, asJSON(&i.Tags))
}

func (t networkTx) DeleteVPC(scope arn.Scope, id string) error {
	return t.modify(`DELETE FROM vpc`+byID, scope.Account, scope.Region, id)
}

func (t networkTx) DeleteSubnet(scope arn.Scope, id string) error {
	return t.modify(`DELETE FROM subnet`+byID, scope.Account, scope.Region, id)
}

func (t networkTx) DeleteACL(scope arn.Scope, id string) error {
	return t.modify(`DELETE FROM network_acl`+byID, scope.Account, scope.Region, id)
}

func (t networkTx) DeleteGroup(scope arn.Scope, id string) error {
	return t.modify(`DELETE FROM security_group`+byID, scope.Account, scope.Region, id)
}

func (t networkTx) DeleteInterface(scope arn.Scope, id string) error {
	return t.modify(`DELETE FROM network_interface`+byID, scope.Account, scope.Region, id)
}

// asText reads a text column into an address or a block of addresses.
type asText struct{ into encoding.TextUnmarshaler }

// Scan implements sql.Scanner.
func (c asText) Scan(v any) error {
	text, err := textOf(v)
	if err != nil {
		return err
	}
	return c.into.UnmarshalText(text)
}
