package history

import (
	"fmt"
	"testing"

	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/link/finding/findingtest"
)

func TestUsable_hasTheFindingOfItsText(t *testing.T) {
	t.Parallel()
	findingtest.Check(t, fmt.Errorf("registrar a cannot serve: %w", errNoDatabase), finding.WithoutDatabase)
}
