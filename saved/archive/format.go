package archive

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"iter"
	"strings"

	"github.com/vatwork/vatwork/internal/base/osutil/textfile"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

const (
	magic  = "vatwork export "
	header = magic + "1\n"

	entryRecord   = 'e'
	damagedRecord = 'd'
	endRecord     = 'z'

	maxField = 32 << 20 // bytes of a key or value in an export; beyond: the export or the file is refused
)

// rows are the rows of a snapshot or an export.
type rows = iter.Seq2[database.Row, error]

// encode writes an export. Without an error from all, it ends the export properly.
func encode(to io.Writer, all rows) error {
	digest := sha256.New()
	w := bufio.NewWriterSize(io.MultiWriter(to, digest), 256<<10)
	b := []byte(header)
	for r, err := range all {
		record := byte(entryRecord)
		switch {
		case storage.IsDamaged(err):
			record, r.Value = damagedRecord, nil
		case err != nil:
			return err
		case len(r.Value) > maxField:
			return fmt.Errorf("an entry has %d bytes: an export takes at most %d", len(r.Value), maxField)
		}
		b = binary.AppendUvarint(append(b, record), uint64(r.Part))
		b = append(binary.AppendUvarint(b, uint64(len(r.Key))), r.Key...)
		b = append(binary.AppendUvarint(b, uint64(len(r.Value))), r.Value...)
		if _, err := w.Write(b); err != nil {
			return err
		}
		b = b[:0]
	}
	_, _ = w.Write(append(b, endRecord)) // Flush returns the error.
	if err := w.Flush(); err != nil {
		return err
	}
	_, err := to.Write(digest.Sum(nil))
	return err
}

// A decoder reads an export.
type decoder struct {
	in     *bufio.Reader
	digest hash.Hash
	offset int64
	one    [1]byte
}

func (d *decoder) Read(b []byte) (int, error) {
	n, err := d.in.Read(b)
	d.digest.Write(b[:n])
	d.offset += int64(n)
	return n, err
}

func (d *decoder) ReadByte() (byte, error) {
	_, err := io.ReadFull(d, d.one[:])
	return d.one[0], err
}

// decode yields the rows of an export. They can be trusted only if it ends without an error.
func decode(from io.Reader) rows {
	return func(yield func(database.Row, error) bool) {
		d := &decoder{in: bufio.NewReaderSize(from, 64<<10), digest: sha256.New()}
		err := d.readHeader()
		for last := (database.Row{Part: -1}); err == nil; {
			var record byte
			var r database.Row
			if record, err = d.ReadByte(); err == nil && record == endRecord {
				err = d.readEnd()
				break
			}
			if err == nil {
				r, err = d.readRow()
			}
			switch {
			case err != nil:
			case record != entryRecord && record != damagedRecord, r.Part < last.Part, r.Part == last.Part && r.Key <= last.Key:
				err = d.errDamaged()
			case record == damagedRecord && !yield(r, errWasDamaged), record == entryRecord && !yield(r, nil):
				return
			}
			last = r
		}
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			err = fmt.Errorf("the export is truncated: it ends after %d bytes, without its checksum", d.offset)
		}
		if err != nil {
			yield(database.Row{}, err)
		}
	}
}

var errWasDamaged = &database.DamagedError{Err: errors.New("it could not be read for the export")}

func (d *decoder) errDamaged() error {
	return fmt.Errorf("the export is damaged before byte %d", d.offset)
}

func (d *decoder) readHeader() error {
	start, err := d.in.Peek(32)
	line, _, _ := strings.Cut(string(start), "\n")
	switch {
	case err != nil && err != io.EOF:
		return err
	case len(start) == 0:
		return errors.New("the file is empty")
	case strings.HasPrefix(string(start), header), strings.HasPrefix(header, string(start)):
		_, err := io.ReadFull(d, make([]byte, len(header)))
		return err
	case textfile.HasMark(start), line+"\n" == strings.Replace(header, "\n", "\r\n", 1):
		return errors.New("the file was saved as text, with a byte order mark or Windows line ends, and an export is binary: " +
			"give the export command a file name instead of redirecting its output, and copy the file unchanged")
	case strings.HasPrefix(line, magic):
		return fmt.Errorf("the export has format version %q, and this program reads 1: use a newer one", line[len(magic):])
	case bytes.HasPrefix(start, []byte{0x1f, 0x8b}):
		return errors.New("the file is compressed with gzip: decompress it first")
	case len(start) > 20 && binary.LittleEndian.Uint32(start[16:]) == 0xED0CDAED:
		return errors.New("the file is a node's database, not an export: export its data directory first")
	}
	return fmt.Errorf("the file is not an export: it begins with %q", start)
}

func (d *decoder) readRow() (r database.Row, err error) {
	part, err := d.readNumber(database.References)
	if err != nil {
		return r, err
	}
	key, err := d.readField()
	if err != nil {
		return r, err
	}
	if len(key) == 0 {
		return r, d.errDamaged()
	}
	value, err := d.readField()
	return database.Row{Part: part, Entry: database.Entry{Key: string(key), Value: value}}, err
}

func (d *decoder) readNumber(limit int) (int, error) {
	n, err := binary.ReadUvarint(d)
	if n > uint64(limit) {
		return 0, d.errDamaged()
	}
	return int(n), err
}

func (d *decoder) readField() ([]byte, error) {
	n, err := d.readNumber(maxField)
	if err != nil {
		return nil, err
	}
	b := make([]byte, n)
	_, err = io.ReadFull(d, b)
	return b, err
}

func (d *decoder) readEnd() error {
	want, got := d.digest.Sum(nil), make([]byte, sha256.Size)
	if _, err := io.ReadFull(d, got); err != nil {
		return err
	}
	if !bytes.Equal(got, want) {
		return errors.New("the export is damaged: its checksum does not match")
	}
	if _, err := d.ReadByte(); err == nil {
		return fmt.Errorf("the file has more data after the export's end at byte %d", d.offset-1)
	} else if err != io.EOF {
		return err
	}
	return nil
}
