package schemajudge

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"github.com/klauspost/compress/zstd"
)

// Write stores cases as JSON, compressed with zstd.
func Write[T any](file string, cases []T) error {
	text, err := json.Marshal(cases)
	if err != nil {
		return err
	}
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		return err
	}
	compressed := encoder.EncodeAll(text, nil)
	return errors.Join(encoder.Close(), os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, compressed, 0o644))
}

// Read returns the cases that Write stored.
func Read[T any](file string) (cases []T, _ error) {
	compressed, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	text, err := zstd.DecodeTo(nil, compressed)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(text, &cases)
	return cases, err
}
