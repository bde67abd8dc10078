package cli

import "errors"

// jsonFailer is a command with a --json flag. It prints a document even if it fails, because tools
// such as `jq -e` treat empty input as success.
type jsonFailer interface {
	// FailureDocument returns the document that reports err, or nil if the flag is not set.
	FailureDocument(err error) any
}

// ReportEarly is like Report, for an error that prevents a command from producing its result.
func (e Env) ReportEarly(command any, err error) int {
	if failer, ok := command.(jsonFailer); ok {
		if document := failer.FailureDocument(err); document != nil {
			err = errors.Join(err, PrintJSON(e.Stdout, document))
		}
	}
	return e.Report(err)
}

func (f JSONFlag) FailureDocument(err error) any {
	if !f.JSON {
		return nil
	}
	return Object{"error": err.Error()}
}
