package work

import "context"

// ReportOutput says what the job of the endpoint that runs in ctx has printed last. If the endpoint fails, its caller
// finds text in the field Output of the error. The library sets this function.
var ReportOutput func(ctx context.Context, text string)

// An OutputError is an error on its way to be encoded, with the text from [ReportOutput].
type OutputError struct {
	Err    error
	Output string
}

// Error returns the text of Err.
func (e OutputError) Error() string { return e.Err.Error() }
