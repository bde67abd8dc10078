package organizations

import (
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// defaultPage is also the largest page that a client can request.
const defaultPage = 20

// page sorts items by ID, and returns those after a token, with the next token.
func page[T any](items []T, id func(T) string, token *string, maxResults *int32) ([]T, *string) {
	items = slices.DeleteFunc(items, func(item T) bool { return id(item) <= aws.ToString(token) })
	slices.SortFunc(items, func(a, b T) int { return strings.Compare(id(a), id(b)) })

	size := defaultPage
	if maxResults != nil {
		size = int(*maxResults)
	}
	if len(items) <= size {
		return append([]T{}, items...), nil
	}
	return items[:size], aws.String(id(items[size-1]))
}
