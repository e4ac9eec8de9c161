package queue

import (
	"context"
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// Upload stores a large request in parts, which expire unless a further request names them.
func (c *Client) Upload(ctx context.Context, data []byte) (parts []identity.UUID, _ error) {
	// Half of a message leaves room for the other fields. Each part names the earlier ones, so that the queue keeps
	// these during a long upload.
	for piece := range slices.Chunk(data, min(MaxPart, c.Bus.MaxPayload()/2)) {
		part := &Part{ID: identity.New(), Data: piece, Earlier: parts}
		parts = append(parts, part.ID)
		if _, err := c.Ask(ctx, part); err != nil {
			return nil, err
		}
	}
	return parts, nil
}

// Download appends the data of parts to data.
func (c *Client) Download(ctx context.Context, data []byte, parts []identity.UUID) ([]byte, error) {
	for _, id := range parts {
		a, err := c.Ask(ctx, Fetch{Part: id})
		if err != nil {
			return nil, err
		}
		data = append(data, a.Data...)
	}
	return data, nil
}
