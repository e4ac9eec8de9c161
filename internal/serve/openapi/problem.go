package openapi

import (
	"net/http"
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// errorType returns the type of the errors that huma makes. A program may have chosen it, by replacing [huma.NewError].
func errorType() reflect.Type {
	t := reflect.TypeOf(huma.NewError(0, ""))
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// toProblem is a [huma.Transformer] that replaces the errors which huma has made by problems.
func toProblem(ctx huma.Context, _ string, document any) (any, error) {
	made, isError := document.(huma.StatusError)
	if _, isProblem := document.(*web.Problem); isProblem || !isError {
		return document, nil
	}
	ctx.SetHeader("Content-Type", web.ProblemJSON)
	status := made.GetStatus()
	if status < http.StatusBadRequest { // The program's own API reports errors with status 200. Only the first status counts.
		status = http.StatusInternalServerError
		ctx.SetStatus(status)
	}
	code := strings.ReplaceAll(strings.ToLower(http.StatusText(status)), " ", "-")
	if status == http.StatusUnprocessableEntity {
		code = "invalid"
	}
	p := web.Problemf(status, code, "%s", made.Error())
	if model, ok := made.(*huma.ErrorModel); ok {
		for _, d := range model.Errors {
			if d != nil {
				p.Errors = append(p.Errors, &webcore.ErrorDetail{Message: d.Message, Location: d.Location, Value: d.Value})
			}
		}
	}
	// huma blames a client only while it reads the request. An error of a handler gets status 500.
	if status < http.StatusInternalServerError {
		return p.Before(ctx.Method()), nil
	}
	return p, nil
}
