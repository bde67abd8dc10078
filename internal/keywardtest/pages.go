package keywardtest

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/smithy-go/middleware"
)

// OneClusterPerPage is an API option of SDK clients. With it, two clusters are enough for DescribeClusters to have a next page.
func OneClusterPerPage(stack *middleware.Stack) error {
	limit := func(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
		if describe, ok := in.Parameters.(*cloudhsmv2.DescribeClustersInput); ok {
			describe.MaxResults = aws.Int32(1)
		}
		return next.HandleInitialize(ctx, in)
	}
	return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("OneClusterPerPage", limit), middleware.Before)
}
