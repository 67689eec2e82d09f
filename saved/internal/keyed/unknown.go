package keyed

import (
	"context"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/saved/internal/activation"
)

// NoteUnknownFields records that an entry of the object whose method runs with ctx has fields that the program doesn't know.
func NoteUnknownFields(ctx context.Context, key string) {
	if a, o, err := methodOf(ctx); err == nil {
		a.NoteUnknownFields(diskkey.OwnEntries + o.id + key)
	}
}

func (s *Service) newDropCounter() *prometheus.CounterVec {
	counter := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "vatwork_objects_dropped_fields_total", ConstLabels: s.metricLabels(),
		Help: "States and collection values that have lost fields in a write, because the program's schema lacks them.",
	}, []string{"kind"})
	for kind := range s.Kinds {
		counter.WithLabelValues(kind) // Without a first zero, a rate would miss the first case.
	}
	return counter
}

// reportDrops reports the unknown fields that a write of the method with ctx drops.
func (r *record) reportDrops(ctx context.Context, u *update) {
	isValue := func(key string) bool {
		key, isOwn := strings.CutPrefix(key, diskkey.OwnEntries+r.id)
		_, _, isInCollection := indexapi.ParseEntry(key)
		return isOwn && isInCollection
	}
	if count := activation.DroppedBy(ctx, u.recipe, u.entries, isValue); count > 0 {
		s := r.slot.service
		s.drops.WithLabelValues(r.kind.Name).Add(float64(count))
		s.dropWarnings.Warn(s.Log, r.kind.Name, r.kind.Name+"/"+r.key)
	}
}
