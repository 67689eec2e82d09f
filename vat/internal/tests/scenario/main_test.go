package scenario

import (
	"testing"

	"go.uber.org/goleak"

	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
