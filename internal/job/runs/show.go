package runs

import "github.com/tandem-actors/tandem/internal/codec/tagged"

// Shown returns f with its JSON value formatted for people by view. Frames of standard output or error are unchanged.
func (f Frame) Shown(view tagged.View) Frame {
	if f.Kind == Value {
		f.Data = view(f.Data)
	}
	return f
}
