package command

import (
	"errors"

	"keyward/internal/diagnosis"
	"keyward/internal/operator"
)

// jsonFailer is a command with a --json flag. It prints a document even if it fails, because tools
// such as `jq -e` treat empty input as success.
type jsonFailer interface {
	// failureDocument returns the document that reports err, or nil if the flag is not set.
	failureDocument(err error) any
}

// reportEarly is like report, for an error that prevents a command from producing its result.
func (e Env) reportEarly(command any, err error) int {
	if failer, ok := command.(jsonFailer); ok {
		if document := failer.failureDocument(err); document != nil {
			err = errors.Join(err, printJSON(e.Stdout, document))
		}
	}
	return e.report(err)
}

func (f jsonFlag) failureDocument(err error) any {
	if !f.JSON {
		return nil
	}
	return object{"error": err.Error()}
}

func (c *doctorCommand) failureDocument(err error) any {
	if !c.JSON {
		return nil
	}
	return diagnosis.Report{}.WithError(err)
}

// failureDocument lists an unsearched place, because an empty list would suggest that no copy exists.
func (c *whereCommand) failureDocument(err error) any {
	if !c.JSON {
		return nil
	}

	place := operator.KeyPlace{
		Kind:    operator.PlaceDatabase,
		Name:    "the installation",
		Finding: operator.NotSearched,
		Detail:  err.Error(),
	}
	return whereabouts{Notes: []string{}, Places: []operator.KeyPlace{place}, Error: err.Error()}
}
