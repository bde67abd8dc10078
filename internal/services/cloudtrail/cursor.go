package cloudtrail

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"hash/fnv"

	"keyward/internal/base/fault"
)

// InvalidPosition is the exception for a position from which a stream cannot continue.
const InvalidPosition = "InvalidPositionException"

var (
	errDamagedPosition = fault.New(InvalidPosition, "The position is corrupted or was written by a newer release.")
	errForeignPosition = fault.New(InvalidPosition, "The audit log does not contain the event at this position. "+
		"The database was restored to an earlier state, or the position belongs to another installation.")
)

// cursor is the content of a stream's position. It has no times, so a wrong clock cannot hide events.
type cursor struct {
	part    int64 // the number of the part with the last record that was read
	read    int64 // how many of its records were read
	record  int64 // the hash of the last record that was read, or 0 if unknown
	low     int64 // no segment before this one has this part or a later one, now or after a merge
	excused int64 // the reader knows that parts up to this one may have been pruned
	restore int64 // the hash of the installation's last restore
	// check is twice the hash of the parts before this one (see shape), plus 1 if the page was full.
	// Stored cursors may have only 0 or 1.
	check int64
}

func (c *cursor) behind() bool { return c.check&1 == 1 }

// shape returns the hash of the earlier parts, or 0 if it is unknown.
func (c *cursor) shape() int64 { return c.check >> 1 }

const cursorVersion = 1

func (c *cursor) fields() []*int64 {
	return []*int64{&c.part, &c.read, &c.record, &c.low, &c.excused, &c.restore, &c.check}
}

// String returns the position: the version, the fields and a checksum.
func (c cursor) String() string {
	b := []byte{cursorVersion}
	for _, n := range c.fields() {
		b = binary.AppendVarint(b, *n)
	}
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
}

// IsPosition reports whether a text is an undamaged position. If a stream refuses such a position, the trail has other events there.
func IsPosition(text string) bool {
	_, err := readCursor(text)
	return err == nil
}

func readCursor(position string) (c cursor, err error) {
	b, err := base64.RawURLEncoding.DecodeString(position)
	if err != nil || len(b) == 0 {
		return c, errDamagedPosition
	}
	b = b[1:]
	for _, n := range c.fields() {
		var size int
		if *n, size = binary.Varint(b); size <= 0 || *n < 0 {
			return c, errDamagedPosition
		}
		b = b[size:]
	}
	if c.String() != position { // compares the version and the checksum
		return c, errDamagedPosition
	}
	return c, nil
}

// hashOf returns a positive hash.
func hashOf(data []byte) int64 {
	h := fnv.New64a()
	_, _ = h.Write(data) // a hash does not fail
	return int64(h.Sum64()>>1) | 1
}
