package command

import "errors"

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
