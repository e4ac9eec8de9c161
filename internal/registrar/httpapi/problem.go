package httpapi

import (
	"errors"
	"net/http"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// registrarProblem converts a registrar's error into a problem with the matching HTTP status.
func registrarProblem(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, discovery.ErrAlive):
		return web.Problemf(http.StatusConflict, "alive", "%v", err)
	case errors.Is(err, fault.ErrNotFound):
		return web.Problemf(http.StatusNotFound, "not-found", "%v", err)
	case errors.Is(err, fault.ErrBusy): // The registrar cannot decide yet.
		return web.Problemf(http.StatusServiceUnavailable, "undecided", "%v", err)
	case errors.Is(err, fault.ErrClosed):
		return web.Problemf(http.StatusServiceUnavailable, "stopping", "%v", err)
	default:
		return web.Problemf(http.StatusInternalServerError, "error", "%v", err)
	}
}
