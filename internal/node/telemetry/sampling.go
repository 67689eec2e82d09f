package telemetry

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"strconv"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/vatwork/vatwork/internal/core/capability/meter"
)

// samplingOfEnvironment describes the sampler that the SDK makes from OTEL_TRACES_SAMPLER, so that most unsampled calls never
// reach the SDK. Invalid values mean what they mean to the SDK, which also reports them.
func samplingOfEnvironment() meter.Sampling {
	ratio, err := strconv.ParseFloat(rawVariable("OTEL_TRACES_SAMPLER_ARG"), 64)
	if err != nil || !(ratio >= 0 && ratio <= 1) {
		ratio = 1
	}
	switch variable("OTEL_TRACES_SAMPLER") {
	case "always_on":
		return meter.Sampling{}
	case "always_off", "parentbased_always_off":
		return meter.Sampling{SkipsRoots: 1, SkipsUnsampled: true}
	case "traceidratio":
		return meter.Sampling{SkipsRoots: 1 - ratio}
	case "parentbased_traceidratio":
		return meter.Sampling{SkipsRoots: 1 - ratio, SkipsUnsampled: true}
	}
	return meter.Sampling{SkipsUnsampled: true}
}

// sampledIDs makes random trace ids among those that a sampler with this ratio accepts. The Meter has dropped the other
// traces already. The ids are distributed as if the sampler had done that, so samplers of other services agree.
type sampledIDs struct{ ratio float64 }

var _ sdk.IDGenerator = sampledIDs{}

func (g sampledIDs) NewIDs(ctx context.Context) (id trace.TraceID, _ trace.SpanID) {
	binary.BigEndian.PutUint64(id[:], max(rand.Uint64(), 1))
	binary.BigEndian.PutUint64(id[8:], rand.Uint64N(max(uint64(g.ratio*(1<<63)), 1))<<1|rand.Uint64N(2))
	return id, g.NewSpanID(ctx, id)
}

func (sampledIDs) NewSpanID(context.Context, trace.TraceID) (id trace.SpanID) {
	binary.BigEndian.PutUint64(id[:], max(rand.Uint64(), 1))
	return id
}
