package dashboard

import (
	"fmt"
	"testing"
)

// The picture names a crowd by its grants, leaves out its callbacks, and still shows who holds another object.
func TestPictureOfCrowd(t *testing.T) {
	var all []held
	for i := range 300 {
		guest := fmt.Sprint("guest", i)
		all = append(all, held{Holder: guest, Object: "quiz", Grant: fmt.Sprint("team", i/10), isNamed: true},
			held{Holder: "host", Object: "objects of " + guest})
	}
	p := newPicture(append(all, held{Holder: "admin", Object: "report", isNamed: true}), "")
	if len(p.Right) != 2 || p.More != 300 || p.Left["team0"] == 0 || p.Left["admin"] == 0 || len(p.Lines) != maxBoxes {
		t.Errorf("got %+v", p)
	}
}
