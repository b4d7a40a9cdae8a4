package config

// clientMetricsOptions: the options of a client-metrics subscription.
var clientMetricsOptions = []Option{
	{Key: "interval.ms", Type: Int, Default: "300000", Check: between(100, 3600000), NoEffect: noTelemetry,
		Doc: "How often matching clients push their metrics."},
	{Key: "match", Type: List, NoEffect: noTelemetry,
		Doc: "Client selectors such as client_id=REGEX, separated by commas. All must match; empty matches every client."},
	{Key: "metrics", Type: List, NoEffect: noTelemetry,
		Doc: "Prefixes of the metrics that clients push; * means all."},
}
