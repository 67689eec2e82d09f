package report

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"

	"github.com/vatwork/vatwork/bench/suite"
)

// hasOfferedLoad reports whether the rows of a bench compare answers with offered load, instead of times.
func hasOfferedLoad(rows []suite.Row) bool { return len(rows) > 0 && rows[0].Offered > 0 }

// loadCells is like cells for such rows.
func loadCells(rows []suite.Row) [][]string {
	table := [][]string{{"what", "system", "offered/s", "in time/s", "p50 ms", "p99 ms"}}
	for _, r := range rows {
		line := []string{r.What(), r.System, fmt.Sprintf("%.0f", r.Offered), fmt.Sprintf("%.0f", r.Rate), "", ""}
		if r.Error != "" {
			line[3], _, _ = strings.Cut("failed: "+r.Error, "\n")
		} else if r.Measured > 0 {
			line[4], line[5] = fmt.Sprintf("%.0f", r.P50/1000), fmt.Sprintf("%.0f", r.P99/1000)
		}
		table = append(table, line)
	}
	return table
}

// drawLoad draws one line for each system.
func (x results) drawLoad(path string) error {
	p := plot.New()
	p.Title.Text = x.Name + ": " + x.What
	p.X.Label.Text, p.Y.Label.Text = "calls offered per second", "answers in time per second"
	bySystem := map[string]plotter.XYs{}
	var ticks []plot.Tick
	for _, r := range x.plotted() {
		bySystem[r.System] = append(bySystem[r.System], plotter.XY{X: r.Offered, Y: r.Rate})
		ticks = append(ticks, plot.Tick{Value: r.Offered, Label: fmt.Sprintf("%.0f", r.Offered)})
	}
	for _, system := range slices.Sorted(maps.Keys(bySystem)) {
		line, points, err := plotter.NewLinePoints(bySystem[system])
		if err != nil {
			return err
		}
		line.Color, line.Width, points.Color = colors[system], 2, colors[system]
		p.Add(line, points)
		p.Legend.Add(system, line)
	}
	p.X.Scale, p.X.Tick.Marker = plot.LogScale{}, plot.ConstantTicks(slices.Compact(ticks))
	p.X.Max, p.Y.Min, p.Y.Max = 1.1*p.X.Max, 0, 1.25*p.Y.Max // room for the legend
	p.Legend.Top = true
	return p.Save(7*vg.Inch, 3.5*vg.Inch, path)
}
