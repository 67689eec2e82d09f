package pool

import (
	"runtime"
	"testing"
	"weak"
)

func TestSizes(t *testing.T) {
	sizeOf := map[int]int{}
	for n := 1; n <= most; n += 1 + n/100 {
		for _, n := range []int{n, n &^ (n - 1)} {
			class, size := classOf(n)
			if class < 0 || class >= len(spares) || size < n || size > max(least, n+n/perOctave) {
				t.Fatalf("%d bytes: class %d, %d bytes", n, class, size)
			}
			if was, ok := sizeOf[class]; ok && was != size {
				t.Fatalf("class %d is of %d bytes, and of %d", class, was, size)
			}
			if again, same := classOf(size); again != class || same != size {
				t.Fatalf("%d bytes: class %d, %d bytes; but that size: class %d, %d bytes", n, class, size, again, same)
			}
			sizeOf[class] = size
		}
	}
	if class, size := classOf(most); class != len(spares)-1 || size != most {
		t.Errorf("the largest are of class %d with %d bytes", class, size)
	}
}

// TestRefused shows that slices of other sizes, and very large slices, are not kept.
func TestRefused(t *testing.T) {
	Give(nil)
	Give(make([]byte, 3000))
	if b := Bytes(3000); cap(b) == 3000 {
		t.Error("bytes of a size that is no class's were kept")
	}
	Give(make([]byte, 2*most))
	if b := Bytes(2 * most); len(b) != 2*most {
		t.Errorf("%d bytes", len(b))
	}
}

// TestCollected shows that an idle program frees all memory.
func TestCollected(t *testing.T) {
	const size = 1 << 20
	b := Bytes(size)
	kept := weak.Make(&b[0])
	Give(b)
	b = nil
	for range 2 {
		runtime.GC()
	}
	if kept.Value() != nil {
		t.Error("memory is still there after two garbage collections")
	}
}
