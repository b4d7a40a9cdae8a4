package admin

import (
	"cmp"

	"github.com/prometheus/client_golang/prometheus"
)

// Release is the version of the program, which sets it before it starts a node. In another program, the build information has it.
var Release string

func release() string { return cmp.Or(Release, "embedded") }

var buildDesc = prometheus.NewDesc("quire_build_info", "Always 1. The label is the `version` of Quire that this node runs.",
	[]string{"version"}, nil)
