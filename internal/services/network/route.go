package network

import (
	"cmp"
	"context"

	"keyward/internal/api/operation"
)

// Route tables, endpoints and gateways are read-only. Every VPC has a main route table with only the local route.

type routeTableItem struct {
	ID           string             `xml:"routeTableId"`
	VpcID        string             `xml:"vpcId"`
	OwnerID      string             `xml:"ownerId"`
	Routes       []routeItem        `xml:"routeSet"`
	Associations []routeAssociation `xml:"associationSet"`
	Gateways     []gatewayItem      `xml:"propagatingVgwSet"`
	Tags         []Tag              `xml:"tagSet"`
}

type routeItem struct {
	Destination string `xml:"destinationCidrBlock"`
	GatewayID   string `xml:"gatewayId"`
	State       string `xml:"state"`
	Origin      string `xml:"origin"`
}

type routeAssociation struct {
	ID      string           `xml:"routeTableAssociationId"`
	TableID string           `xml:"routeTableId"`
	Main    bool             `xml:"main"`
	State   associationState `xml:"associationState"`
}

type associationState struct {
	State string `xml:"state"`
}

type gatewayItem struct {
	ID string `xml:"gatewayId"`
}

var routeTableKind = kind[routeTableItem]{
	id:   func(t routeTableItem) string { return t.ID },
	tags: func(t routeTableItem) []Tag { return t.Tags },
	attributes: map[string]func(routeTableItem) []string{
		"route-table-id":               func(t routeTableItem) []string { return []string{t.ID} },
		"vpc-id":                       func(t routeTableItem) []string { return []string{t.VpcID} },
		"owner-id":                     func(t routeTableItem) []string { return []string{t.OwnerID} },
		"association.main":             func(routeTableItem) []string { return yesNo(true) },
		"association.route-table-id":   func(t routeTableItem) []string { return []string{t.ID} },
		"association.subnet-id":        func(routeTableItem) []string { return nil }, // subnets use the main table implicitly
		"association.gateway-id":       func(routeTableItem) []string { return nil },
		"route.gateway-id":             func(routeTableItem) []string { return []string{"local"} },
		"route.destination-cidr-block": func(t routeTableItem) []string { return []string{t.Routes[0].Destination} },
		"route.state":                  func(routeTableItem) []string { return []string{"active"} },

		"association.route-table-association-id": func(t routeTableItem) []string { return []string{t.Associations[0].ID} },
	},
	missing: unknownID("InvalidRouteTableID.NotFound", "routeTable"),
}

// mainTable returns a VPC's main route table.
func mainTable(v *VPC) routeTableItem {
	id := derived("rtb", v.ID)
	return routeTableItem{
		ID: id, VpcID: v.ID, OwnerID: v.Scope.Account,
		Routes:       []routeItem{{v.CIDR.String(), "local", "active", "CreateRouteTable"}},
		Associations: []routeAssociation{{derived("rtbassoc", v.ID), id, true, associationState{"associated"}}},
		Gateways:     []gatewayItem{}, Tags: []Tag{},
	}
}

type describeRouteTablesInput struct {
	RouteTableId []string
	listing
}

type describeRouteTablesOutput struct {
	Tables    []routeTableItem `xml:"routeTableSet"`
	NextToken *string          `xml:"nextToken"`
}

func (s api) describeRouteTables(ctx context.Context, call *operation.Call, in *describeRouteTablesInput) (*describeRouteTablesOutput, error) {
	vpcs, err := s.store.VPCs(ctx, call.Scope)
	if err != nil {
		return nil, err
	}
	tables := operation.Each(vpcs, mainTable)
	page, next, err := routeTableKind.selectFrom(tables, in.RouteTableId, in.listing)
	return &describeRouteTablesOutput{list(page), operation.Optional(next)}, err
}

// nothing is the type of resources that keyward does not have. Requests may use any filter, because the result is
// always empty.
type nothing struct{}

func noSuch(ids []string, code, what string) error {
	if len(ids) == 0 {
		return nil
	}
	return unknownID(code, what)(ids[0])
}

type describeEndpointsInput struct {
	VpcEndpointId []string
	Filter        []Filter
	DryRun        bool
}

type describeEndpointsOutput struct {
	Endpoints []nothing `xml:"vpcEndpointSet"`
}

func (s api) describeEndpoints(_ context.Context, _ *operation.Call, in *describeEndpointsInput) (*describeEndpointsOutput, error) {
	err := cmp.Or(noSuch(in.VpcEndpointId, "InvalidVpcEndpointId.NotFound", "Vpc Endpoint"), dryRun(in.DryRun))
	return &describeEndpointsOutput{[]nothing{}}, err
}

type describeGatewaysInput struct {
	InternetGatewayId []string
	Filter            []Filter
	DryRun            bool
}

type describeGatewaysOutput struct {
	Gateways []nothing `xml:"internetGatewaySet"`
}

func (s api) describeGateways(_ context.Context, _ *operation.Call, in *describeGatewaysInput) (*describeGatewaysOutput, error) {
	err := cmp.Or(noSuch(in.InternetGatewayId, "InvalidInternetGatewayID.NotFound", "internetGateway"), dryRun(in.DryRun))
	return &describeGatewaysOutput{[]nothing{}}, err
}
