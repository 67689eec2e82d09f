package web

import (
	"bytes"
	"encoding/base64"
	"errors"
)

// A pipe receives a ReadableStream or Blob from the page, and collects its bytes for an argument of type Data.
type pipe struct{ data []byte }

var errStreamEnd = errors.New("the stream has ended")

var errChunk = errors.New("a stream for Data can only have chunks of type Uint8Array")

// write handles a call of the page on the stream x: write, close or abort.
func (s *session) write(x *export, method string, arguments value) error {
	if s.isDone(x) {
		return errStreamEnd
	}
	switch method {
	case "close":
		text, err := s.encodePipe(x.pipe)
		if err != nil {
			return err
		}
		s.finish(x, value{In: &document{Text: text}}, nil)
		return nil
	case "abort":
		s.finish(x, value{}, errors.New("the page has aborted the stream"))
		return nil
	}
	chunk := arguments.First()
	if arguments.Len() != 1 || !chunk.IsExpression("bytes") || chunk.Len() < 2 {
		return errChunk
	}
	text := bytes.TrimRight(chunk.Element(1).Raw(), "=")
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.makeRoomLocked(len(text)) {
		return overloaded("Bytes", s.limits.Bytes)
	}
	before := len(x.pipe.data)
	if size := grownSize(x.pipe.data, base64.RawStdEncoding.DecodedLen(len(text))); size > cap(x.pipe.data) {
		if err := s.account.reserveLocked(size); err != nil {
			return err
		}
		defer s.account.free(cap(x.pipe.data))
		x.pipe.data = append(make([]byte, 0, size), x.pipe.data...)
	}
	var err error
	x.pipe.data, err = base64.RawStdEncoding.AppendDecode(x.pipe.data, text)
	s.bytes += len(x.pipe.data) - before
	return err
}

// encodePipe returns the expression for the bytes that p has collected.
func (s *session) encodePipe(p *pipe) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	size := len(`["bytes",""]`) + base64.RawStdEncoding.EncodedLen(len(p.data))
	if err := s.account.reserveLocked(size); err != nil {
		return nil, err
	}
	defer s.account.free(size) // setLocked counts it.
	text := append(make([]byte, 0, size), `["bytes","`...)
	return append(base64.RawStdEncoding.AppendEncode(text, p.data), `"]`...), nil
}
