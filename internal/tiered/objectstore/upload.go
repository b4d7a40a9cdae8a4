package objectstore

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"

	minio "github.com/minio/minio-go/v7"
)

// An uploadCheck is what is known of the checksums that a server takes.
type uploadCheck int32

const (
	// offerCRC sends the CRC-32C, and meanwhile computes the MD5, for a server that ignores the header.
	offerCRC uploadCheck = iota
	// checksCRC means that the server has confirmed the CRC-32C of the last object.
	checksCRC
	// needsMD5 sends Content-MD5 instead, for which an object is read twice.
	needsMD5
)

// firstUploadCheck follows the documents of two stores. Google's lists Content-MD5 and no x-amz-checksum header.
// R2's lists CRC-32C only for an upload in parts.
func firstUploadCheck(host string) uploadCheck {
	host = "." + strings.ToLower(host)
	if strings.HasSuffix(host, ".googleapis.com") || strings.HasSuffix(host, ".r2.cloudflarestorage.com") {
		return needsMD5
	}
	return offerCRC
}

// Put uploads an object in one request: a segment has at most 2 GiB, and S3 accepts 5 GiB. It verifies the upload by the CRC-32C that
// the server confirms. Without that it uses the ETag, if that is the content's MD5, and otherwise it reads the object back. keeps I1
func (b *bucket) Put(ctx context.Context, key string, content *io.SectionReader, checksum uint32) error {
	check := uploadCheck(b.checks.Load())
	if check != needsMD5 {
		err := b.putWithCRC(ctx, key, content, checksum, check)
		if check == checksCRC || !mayRefuseCRC(err) {
			return err
		}
	}
	if err := b.putWithMD5(ctx, key, content, checksum); err != nil {
		return err
	}
	b.checks.Store(int32(needsMD5))
	return nil
}

// mayRefuseCRC reports whether an error can be the answer to an unknown header. Stores agree on no code for that.
func mayRefuseCRC(err error) bool {
	refusal, _ := errors.AsType[minio.ErrorResponse](err)
	hasOtherCause := slices.Contains([]string{
		"BadDigest", "XAmzContentChecksumMismatch", "IncompleteBody", "RequestTimeout", "ExpiredToken", "InvalidToken",
	}, refusal.Code) || strings.HasPrefix(refusal.Code, "KMS.") || isThrottled(refusal)
	return refusal.StatusCode == http.StatusNotImplemented || (refusal.StatusCode == http.StatusBadRequest && !hasOtherCause)
}

func (b *bucket) putWithCRC(ctx context.Context, key string, content *io.SectionReader, checksum uint32, check uploadCheck) error {
	var digest []byte
	var hashErr error
	var hashing sync.WaitGroup
	defer hashing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if check == offerCRC {
		hashing.Go(func() { digest, hashErr = md5Of(ctx, content, checksum) })
	}
	crc := base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, checksum))
	stored, err := b.upload(ctx, key, content, "", map[string]string{minio.ChecksumCRC32C.Key(): crc})
	if err != nil {
		return err
	}
	if stored.ChecksumCRC32C == crc {
		b.checks.Store(int32(checksCRC))
		return nil
	}
	b.checks.Store(int32(offerCRC))
	hashing.Wait()
	if hashErr == nil && isETag(stored, digest) {
		return nil
	}
	return b.readBack(ctx, key, content.Size(), checksum)
}

// putWithMD5 verifies the upload too, because a server may ignore the header.
func (b *bucket) putWithMD5(ctx context.Context, key string, content *io.SectionReader, checksum uint32) error {
	digest, err := md5Of(ctx, content, checksum)
	if err != nil {
		return fmt.Errorf("reading the content of %s: %w", key, err)
	}
	stored, err := b.upload(ctx, key, content, base64.StdEncoding.EncodeToString(digest), nil)
	if err != nil || isETag(stored, digest) {
		return err
	}
	return b.readBack(ctx, key, content.Size(), checksum)
}

func (b *bucket) upload(
	ctx context.Context, key string, content *io.SectionReader, contentMD5 string, headers map[string]string,
) (stored minio.UploadInfo, _ error) {
	options := minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: b.encryption, UserMetadata: headers}
	err := b.run(ctx, "writing", key, func(ctx context.Context, progress func()) (err error) {
		body := io.NewSectionReader(progressReaderAt{content, ctx, progress}, 0, content.Size())
		stored, err = b.client.PutObject(ctx, b.name, path.Join(b.prefix, key), body, content.Size(), contentMD5, "", options)
		return err
	})
	return stored, err
}

func isETag(stored minio.UploadInfo, digest []byte) bool {
	return digest != nil && strings.EqualFold(stored.ETag, hex.EncodeToString(digest))
}

// md5Of fails if content does not match checksum.
func md5Of(ctx context.Context, content *io.SectionReader, checksum uint32) ([]byte, error) {
	sum := md5.New()
	crc := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	in := io.NewSectionReader(progressReaderAt{content, ctx, func() {}}, 0, content.Size())
	if _, err := io.Copy(io.MultiWriter(sum, crc), in); err != nil {
		return nil, err
	}
	if crc.Sum32() != checksum {
		return nil, fmt.Errorf("it has the checksum %08x instead of %08x", crc.Sum32(), checksum)
	}
	return sum.Sum(nil), nil
}
