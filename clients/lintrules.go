//go:build ruleguard

package clients

// golangci-lint resolves the import of internal/testing/lintrules in the module that it checks.
import _ "github.com/quasilyte/go-ruleguard/dsl"
