package keywardtest

import (
	"context"
	"io"

	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// PlainBodies is an option for clients of the AWS SDK that do not repeat calls. The SDK closes the body of a request when the answer begins.
// If net/http has not seen the body's end by then, its WriteTo fails, and net/http closes the connection with the answer (aws-sdk-go-v2,
// issue 2935). Bodies without that method just end.
func PlainBodies(stack *middleware.Stack) error {
	hide := func(ctx context.Context, in middleware.BuildInput, next middleware.BuildHandler) (middleware.BuildOutput, middleware.Metadata, error) {
		request := in.Request.(*smithyhttp.Request)
		if body, ok := request.GetStream().(io.ReadSeeker); ok {
			var err error
			if in.Request, err = request.SetStream(struct{ io.ReadSeeker }{body}); err != nil {
				return middleware.BuildOutput{}, middleware.Metadata{}, err
			}
		}
		return next.HandleBuild(ctx, in)
	}
	return stack.Build.Add(middleware.BuildMiddlewareFunc("PlainBodies", hide), middleware.After)
}
