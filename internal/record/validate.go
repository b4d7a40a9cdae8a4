package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/quire-log/quire/internal/base/memory"
)

// Rules are the topic configs that apply to a batch from a producer.
type Rules struct {
	Partition            string // for error messages, such as orders-3
	Now                  int64  // ms
	LogAppendTime        bool
	TimestampBeforeMaxMs int64
	TimestampAfterMaxMs  int64
	Compacted            bool  // records need keys
	Codec                Codec // the codec to store, if Recompress is set
	Recompress           bool  // compression.type is not "producer"
	Level                int
	MaxBytes             int         // max.message.bytes, of the batch as received and after recompression
	MaxRecordBytes       int         // max.decompressed.message.bytes, of a compressed record without its length; 0 means no limit
	DecompressMax        int         // bounds the decompressed payload; 0 means DefaultDecompressMax
	Schemas              SchemaCheck // nil if the topic does not validate schema ids
}

// DefaultDecompressMax bounds the decompressed size of a batch. Records are streamed, so it bounds time and not memory,
// to about a second. A gzip batch of the default max.message.bytes cannot reach it.
const DefaultDecompressMax = 1 << 30

// Validated describes an accepted batch.
type Validated struct {
	// Batch is the batch to store: the given one, patched in place, or a re-encoded copy.
	Batch        Batch
	MaxTimestamp int64 // in ms; the broker's time with LogAppendTime; -1 if no record has a timestamp
	// OffsetOfMax is the offset delta of the first record with MaxTimestamp. It is 0 with LogAppendTime.
	OffsetOfMax int32
	Rewritten   bool
}

// Validate checks a batch from a producer and sets its timestamps. It re-encodes the batch into buf only if the topic
// demands another codec, if the offset deltas are not 0, 1, 2 and so on, or if padding follows a gzip stream. The result
// may alias b or buf. An error is an *InvalidError, and leaves b unchanged.
//
// Compressed records are streamed, so they are never all in memory.
func Validate(b Batch, rules Rules, buf []byte) (Validated, error) {
	if err := checkHeader(b, &rules); err != nil {
		return Validated{}, err
	}
	if rules.DecompressMax == 0 {
		rules.DecompressMax = DefaultDecompressMax
	}
	target := b.Codec()
	if rules.Recompress {
		target = rules.Codec
	}
	v := newValidation(b.Codec(), target, rules.Level)
	defer v.close()
	v.batch, v.rules, v.target, v.buf = b, rules, target, buf
	v.rewrite = target != b.Codec()
	err := v.run()
	if err == errRewrite { // earlier records were not copied, so start again
		v.rewrite = true
		v.window.close() // a window may not be held during the wait for a codec
		v.claim.Await(codecBytes[b.Codec()].read + compressorBytes(target, rules.Level))
		err = v.run()
	}
	if err != nil {
		return Validated{}, v.refuse(err)
	}
	verdict := Validated{Batch: b, MaxTimestamp: v.maxTimestamp, OffsetOfMax: v.offsetOfMax}
	if rules.LogAppendTime {
		verdict.MaxTimestamp, verdict.OffsetOfMax = rules.Now, 0
	}
	if v.rewrite {
		if verdict.Batch, err = v.finish(verdict.MaxTimestamp); err != nil {
			return Validated{}, err
		}
		verdict.Rewritten = true
		return verdict, nil
	}
	b.SetMaxTimestamp(verdict.MaxTimestamp, rules.LogAppendTime)
	return verdict, nil
}

// checkHeader makes the checks that need no records, in Kafka's order.
func checkHeader(b Batch, rules *Rules) error {
	whole, err := FirstBatch(b)
	switch {
	case err == io.ErrUnexpectedEOF:
		return invalid(FaultCorrupt, "The batch of %d bytes ends before it should, in topic partition %s", len(b), rules.Partition)
	case err != nil:
		fault := FaultCorrupt
		if len(b) >= MinEntry && b.Magic() != 2 {
			fault = FaultInvalid
		}
		return invalid(fault, "Malformed batch in topic partition %s: %v", rules.Partition, err)
	case len(whole) < len(b):
		return invalid(FaultInvalid, "%d bytes after the first batch; topic partition %s accepts one batch per request", len(b)-len(whole), rules.Partition)
	case b.BaseOffset() != 0:
		return invalid(FaultInvalid, "The baseOffset of the record batch in the append to %s should be 0, but it is %d", rules.Partition, b.BaseOffset())
	case len(b) > rules.MaxBytes:
		return invalid(FaultTooLarge, "The record batch size in the append to %s is %d bytes which exceeds the maximum configured value of %d).", rules.Partition, len(b), rules.MaxBytes)
	case len(b) > pooledBufferMax && int64(len(b)) > memory.Process().ClaimMax():
		message := fmt.Sprintf("The batch of %d bytes for %s exceeds a third of the broker's memory limit", len(b), rules.Partition)
		return &InvalidError{Fault: FaultTooLarge, Message: message, ForMemory: true}
	case !b.ChecksumValid():
		return invalid(FaultCorrupt, "Record is corrupt (stored crc = %d) in topic partition %s.", b.CRC(), rules.Partition)
	case !b.Codec().known():
		return invalid(FaultUnsupportedCodec, "Unknown compression type id: %d", b.Codec())
	}
	// The last offset is a sum in 64 bits, so a delta of 2147483647 does not wrap.
	last, count := int64(b.LastOffset()), int64(b.Count())
	switch {
	case last < 0:
		return invalid(FaultInvalid, "Batch has an invalid offset range: [0, %d] in topic partition %s", last, rules.Partition)
	case count <= 0:
		return invalid(FaultInvalid, "Invalid reported count for record batch: %d in topic partition %s", count, rules.Partition)
	case last+1 != count:
		return invalid(FaultInvalid, "Inconsistent batch offset range [0, %d] and count of records %d in topic partition %s", last, count, rules.Partition)
	case b.IsControl():
		return invalid(FaultInvalid, "Clients are not allowed to write control records in topic partition %s", rules.Partition)
	case b.HasProducer() && b.BaseSequence() < 0:
		return invalid(FaultInvalid, "Invalid sequence number %d in record batch with producerId %d in topic partition %s", b.BaseSequence(), b.ProducerID(), rules.Partition)
	}
	return nil
}

var validations = pool[*validation]{new: func() *validation { return new(validation) }}

// codecBytes is about what a codec takes to read and to write a batch, without the buffers that blocks.reserve claims.
var codecBytes = [AttrCodecMask + 1]struct{ read, write int64 }{
	Gzip:   {128 << 10, 2 << 20},
	Snappy: {1 << 20, 1 << 20},
	LZ4:    {1 << 20, 2 << 20},
	Zstd:   {3 << 19, 8 << 20},
}

// compressorBytes is the claim for writing a codec. It decides how many batches a process recompresses at once.
func compressorBytes(c Codec, level int) int64 {
	if c == Zstd && IsDefaultZstd(level) {
		return zstdDefaultWriterBytes
	}
	return codecBytes[c].write
}

// newValidation waits until the process has memory to read one codec, and to write the other if they differ.
func newValidation(from, to Codec, level int) *validation {
	bytes := codecBytes[from].read
	if to != from {
		bytes += compressorBytes(to, level)
	}
	claim := memory.Process().Codecs.Claim()
	claim.Await(bytes)

	v := validations.get()
	v.claim = claim
	return v
}

// A validation is one pass over a batch's records.
type validation struct {
	window
	claim   memory.Claim
	batch   Batch
	rules   Rules
	target  Codec
	buf     []byte
	rewrite bool
	out     boundedBatch // the re-encoded batch, if rewrite is set
	ids     schemaIDs    // of the current record, if rules.Schemas is set

	maxTimestamp int64
	offsetOfMax  int32
	records      []RecordError
	refused      int  // invalid records; the first maxRecordErrors are in records
	badTime      bool // one has an invalid timestamp
}

// maxRecordErrors bounds the invalid records that a response lists. A hostile batch could have millions.
const maxRecordErrors = 1000

// errRewrite means that the deltas of the records' offsets are not 0, 1, 2 and so on, or that the payload ends in padding.
var errRewrite = errors.New("record: the batch must be encoded again")

// A structureError means that the batch cannot be split into records.
type structureError string

func (e structureError) Error() string { return string(e) }

// run reads the records once. The error is errRewrite, errRecords, a structureError, a *FormatError or a
// *TooLargeError.
func (v *validation) run() error {
	b := v.batch
	v.maxTimestamp, v.offsetOfMax, v.records, v.refused, v.badTime = -1, 0, nil, 0, false
	v.window.close()
	if v.rewrite {
		if err := v.out.open(v.target, v.rules.Level, v.buf, v.rules.MaxBytes); err != nil {
			return err
		}
	}
	if err := v.window.open(b, v.rules.DecompressMax); err != nil {
		return err
	}
	base := b.BaseTimestamp()
	var s recordSummary
	for i := range b.Count() {
		whole, fault, err := v.window.next(&s)
		if err == nil && fault == "" && s.size > v.rules.MaxRecordBytes && b.Codec() != None {
			fault = v.checkSize()
		}
		if err == nil && fault == "" && !whole {
			fault, err = v.consumeLong(&s, i)
		} else if err == nil && fault == "" {
			err = v.consumeWhole(&s, i)
		}
		if err != nil {
			return err
		}
		if fault != "" {
			return structureError(fault)
		}
		if at := base + s.timestampDelta; at > v.maxTimestamp {
			v.maxTimestamp, v.offsetOfMax = at, i
		}
		v.check(&s, i, base+s.timestampDelta)
	}
	if !v.window.atEnd() {
		if err := v.window.failed(); err != nil {
			return err
		}
		return structureError(faultRemaining)
	}
	if v.refused > 0 {
		return errRecords
	}
	if g, isGzip := v.window.in.(*gzipDecompressor); isGzip && g.padded && !v.rewrite {
		return errRewrite // consumers in Go cannot read past padding
	}
	return nil
}

// checkSize applies MaxRecordBytes to the record at the start of the window.
func (v *validation) checkSize() (fault string) {
	if size, _ := binary.Varint(v.window.view); v.rules.MaxRecordBytes > 0 && size > int64(v.rules.MaxRecordBytes) {
		return fmt.Sprintf("Invalid record size: %d exceeds the configured maximum record size of %d.", size, v.rules.MaxRecordBytes)
	}
	return ""
}

// errRecords means that v.records lists invalid records.
var errRecords = errors.New("record: some records are invalid")

// consumeWhole consumes a record that is wholly in the window.
func (v *validation) consumeWhole(s *recordSummary, i int32) error {
	bytes := v.window.view[:s.size]
	v.window.view = v.window.view[s.size:]
	if v.rules.Schemas != nil {
		v.ids.read(bytes[s.head:])
	}
	if !v.rewrite {
		if s.offsetDelta != i {
			return errRewrite
		}
		return nil
	}
	if s.offsetDelta == i {
		_, err := v.out.Write(bytes)
		return err
	}
	if err := v.renumber(s, i); err != nil {
		return err
	}
	_, err := v.out.Write(bytes[s.head:])
	return err
}

// consumeLong consumes a record that is larger than the window.
func (v *validation) consumeLong(s *recordSummary, i int32) (fault string, err error) {
	if v.rules.Schemas != nil && v.rules.Schemas.Reserve(s.size) {
		v.window.widen(s.size)
		if _, fault, err = v.window.next(s); fault != "" || err != nil {
			return fault, err
		}
		return "", v.consumeWhole(s, i)
	}
	var tee io.Writer
	if v.rewrite {
		tee = &v.out
		if s.offsetDelta == i {
			_, err = tee.Write(v.window.view[:s.head])
		} else {
			err = v.renumber(s, i)
		}
		if err != nil {
			return "", err
		}
	} else if s.offsetDelta != i {
		return "", errRewrite
	}
	v.window.view = v.window.view[s.head:]
	if v.rules.Schemas != nil {
		return v.window.streamRecord(s, tee, &v.ids)
	}
	return v.window.streamRecord(s, tee, nil)
}

// renumber writes the head of a record with the offset delta i.
func (v *validation) renumber(s *recordSummary, i int32) error {
	rest := s.size - s.head
	var head [maxVarint32 + 1 + maxVarint64 + maxVarint32]byte
	h := binary.AppendVarint(head[:0], int64(1+varintSize(s.timestampDelta)+varintSize(int64(i))+rest))
	h = append(h, 0)
	h = binary.AppendVarint(h, s.timestampDelta)
	h = binary.AppendVarint(h, int64(i))
	_, err := v.out.Write(h)
	return err
}

// check applies the rules to one record.
func (v *validation) check(s *recordSummary, i int32, timestamp int64) {
	r := &v.rules
	if r.Schemas != nil && v.refused < maxRecordErrors {
		if problem := r.Schemas.Check(i, &v.ids.key, &v.ids.value); problem != "" {
			v.reject(i, "%s", problem)
			return
		}
	}
	switch {
	case r.Compacted && s.keySize < 0:
		v.reject(i, "Compacted topic cannot accept message without key in topic partition %s", r.Partition)
	case !r.LogAppendTime && timestamp != -1:
		if age := r.Now - timestamp; age > r.TimestampBeforeMaxMs || -age > r.TimestampAfterMaxMs {
			v.badTime = true
			v.reject(i, "Timestamp %d of message with offset %d is out of range. The timestamp should be within [%d, %d]",
				timestamp, s.offsetDelta, r.Now-r.TimestampBeforeMaxMs, r.Now+r.TimestampAfterMaxMs)
		}
	case v.batch.IsLogAppendTime():
		// As in Kafka, a CreateTime topic thus accepts and clears a client's LogAppendTime bit if the records have
		// timestamps.
		v.badTime = true
		v.reject(i, "Invalid timestamp type in message DefaultRecord(offset=%d, timestamp=%d, key=%d bytes, value=%d bytes). Producer should not set timestamp type to LogAppendTime.",
			s.offsetDelta, timestamp, max(0, s.keySize), max(0, s.valueSize))
	}
}

func (v *validation) reject(i int32, format string, args ...any) {
	if v.refused++; v.refused <= maxRecordErrors {
		v.records = append(v.records, RecordError{Index: int(i), Message: fmt.Sprintf(format, args...)})
	}
}

// refuse converts an error of run for the client.
func (v *validation) refuse(err error) error {
	var structure structureError
	var large *TooLargeError
	switch {
	case err == errRecords && v.badTime:
		return &InvalidError{Fault: FaultTimestamp, Message: "One or more records have been rejected due to invalid timestamp", Records: v.records}
	case err == errRecords:
		var first []string
		for _, r := range v.records[:min(3, len(v.records))] {
			first = append(first, fmt.Sprintf("RecordError(batchIndex=%d, message='%s')", r.Index, r.Message))
		}
		return &InvalidError{Fault: FaultInvalid, Records: v.records, Message: fmt.Sprintf(
			"One or more records have been rejected due to %d record errors in total, and only showing the first three errors at most: [%s]",
			v.refused, strings.Join(first, ", "))}
	case errors.As(err, &structure):
		return &InvalidError{Fault: FaultInvalid, Message: string(structure)}
	case errors.As(err, &large):
		message := fmt.Sprintf("The records in topic partition %s decompress to more than %d bytes", v.rules.Partition, large.Limit)
		return &InvalidError{Fault: FaultTooLarge, Message: message, ForMemory: large.ForMemory}
	}
	return invalid(FaultInvalid, "The records in topic partition %s cannot be inflated: %v", v.rules.Partition, err)
}

// finish completes the re-encoded batch.
func (v *validation) finish(maxTimestamp int64) (Batch, error) {
	out, err := v.out.finish()
	if err != nil {
		return nil, invalid(FaultInvalid, "The records in topic partition %s cannot be compressed: %v", v.rules.Partition, err)
	}
	if len(out) > v.rules.MaxBytes {
		return nil, invalid(FaultTooLarge, "Message batch size is %d bytes in append to partition %s which exceeds the maximum configured size of %d.",
			len(out), v.rules.Partition, v.rules.MaxBytes)
	}
	b := v.batch
	attributes := b.Attributes()&attrKnown&^(AttrCodecMask|AttrLogAppendTime|AttrDeleteHorizon) | int16(v.target)
	if v.rules.LogAppendTime {
		attributes |= AttrLogAppendTime
	}
	putHeader(out, header{
		leaderEpoch: b.LeaderEpoch(), attributes: attributes, lastOffsetDelta: b.LastOffsetDelta(),
		baseTimestamp: b.BaseTimestamp(), maxTimestamp: maxTimestamp,
		producerID: b.ProducerID(), producerEpoch: b.ProducerEpoch(), baseSequence: b.BaseSequence(), count: b.Count(),
	})
	return out, nil
}

func (v *validation) close() {
	v.window.close()
	v.out.drop()
	v.claim.Release()
	buf := v.window.buf
	*v = validation{window: window{buf: buf}}
	validations.put(v)
}

// A Fault is why a batch is refused. Package api maps each to a Kafka error code.
type Fault int

const (
	FaultCorrupt          Fault = iota + 1 // CORRUPT_MESSAGE
	FaultInvalid                           // INVALID_RECORD
	FaultTooLarge                          // MESSAGE_TOO_LARGE
	FaultTimestamp                         // INVALID_TIMESTAMP
	FaultUnsupportedCodec                  // UNKNOWN_SERVER_ERROR, as in Kafka
)

// An InvalidError says why a batch was refused, and which of its records were at fault.
type InvalidError struct {
	Fault   Fault
	Message string // Kafka's, where it has one
	Records []RecordError
	// ForMemory means that a node with a higher memory limit might accept the batch.
	ForMemory bool
}

// A RecordError names one record of a refused batch.
type RecordError struct {
	Index   int // within the batch
	Message string
}

func (e *InvalidError) Error() string { return e.Message }

func invalid(f Fault, format string, args ...any) error {
	return &InvalidError{Fault: f, Message: fmt.Sprintf(format, args...)}
}
