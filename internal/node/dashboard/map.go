package dashboard

import (
	"cmp"
	"math"
	"slices"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/node/dashboard/format"
)

// A clusterMap is a picture of members in a circle, and of the sessions between them. The tables below it have the numbers.
type clusterMap struct {
	Width, Height int
	Places        []place
	Lines         []mapLine
}

// A place is the position of a member in the picture.
type place struct {
	memberRow
	X, Y  int
	Label string // its name, perhaps shortened
}

// A mapLine is a session.
type mapLine struct {
	*pairRow
	X1, Y1, X2, Y2 int
	IsOwn          bool // this node has the session
	IsApart        bool // the two members cannot reach each other
}

// maxPlaces is how many members are in the picture.
const maxPlaces = 12

// newMap returns a picture of the first members, and how many are left out. Members that cannot reach each other come first, and
// members that left the cluster are not counted.
func newMap(members []memberRow, pairs map[pair]*pairRow, apart []pair) (m clusterMap, left int) {
	shown := slices.DeleteFunc(slices.Clone(members), func(x memberRow) bool { return x.State == cluster.Left })
	isApart := func(x memberRow) int {
		return btoi(!x.IsSelf && slices.ContainsFunc(apart, func(k pair) bool { return slices.Contains(k[:], x.ID) }))
	}
	slices.SortStableFunc(shown, func(a, b memberRow) int { return cmp.Or(btoi(b.IsSelf)-btoi(a.IsSelf), isApart(b)-isApart(a)) })
	shown, left = first(shown, maxPlaces)
	slices.SortFunc(shown, func(a, b memberRow) int { // so that members keep their positions
		return cmp.Or(btoi(b.IsSelf)-btoi(a.IsSelf), cmp.Compare(a.Name, b.Name))
	})
	m.Width, m.Height = 600, 320
	radiusX, radiusY, start := 210.0, 110.0, -math.Pi/2
	switch len(shown) {
	case 1, 2: // The members are in a line.
		m.Height, start = 100, math.Pi
	case 3: // The middle of the triangle is above the center of the circle.
		m.Height = 250
	}
	if len(shown) > 8 { // Names need the room between members.
		m.Height, radiusY = 440, 170
	}
	most := 13                               // characters of a name
	if len(shown) > 8 && len(shown)%2 == 1 { // The two members at the bottom are close to each other.
		most = 9
	}
	for i, x := range shown {
		angle := start + 2*math.Pi*float64(i)/float64(len(shown))
		at := place{memberRow: x, X: m.Width / 2, Y: m.Height/2 - 10, Label: format.Fit(most, x.Name)}
		if len(shown) == 3 {
			at.Y += 25
		}
		if len(shown) > 1 {
			at.X, at.Y = at.X+int(math.Round(math.Cos(angle)*radiusX)), at.Y+int(math.Round(math.Sin(angle)*radiusY))
		}
		m.Places = append(m.Places, at)
	}
	for i, a := range m.Places {
		for _, b := range m.Places[i+1:] {
			k := pairOf(a.ID, b.ID)
			l := mapLine{pairRow: pairs[k], X1: a.X, Y1: a.Y, X2: b.X, Y2: b.Y, IsOwn: a.IsSelf, IsApart: slices.Contains(apart, k)}
			if l.IsApart {
				l.pairRow = &pairRow{}
			}
			if l.pairRow != nil {
				m.Lines = append(m.Lines, l)
			}
		}
	}
	return m, left
}
