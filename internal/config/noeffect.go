package config

// Values of Option.NoEffect that several rows share.
const (
	noPlugins       = "Quire loads no Java classes, and does not start if one is named here."
	builtInClass    = "Kafka's own class is built in, and any other stops the start."
	noWindows       = "The rate is paced continuously, without sample windows."
	noThreadPools   = "The work runs on goroutines, without a thread pool."
	noPurgatory     = "A request that ends leaves nothing to purge."
	noLinger        = "Records are written at once, and those that arrive meanwhile share the next write."
	noBufferCache   = "It tunes a buffer cache of Kafka's coordinator runtime."
	noEventQueue    = "It tunes the log lines of Kafka's controller event queue."
	fixedTransfers  = "Metadata is transferred in pieces of 1 MiB, or one larger batch."
	raftTimers      = "It times KRaft's protocol. Quire's voters follow controller.quorum.fetch.timeout.ms and controller.quorum.election.timeout.ms."
	noReporters     = "Java reporters are not loaded. Prometheus metrics are served at admin.listener."
	noSampling      = "All metrics are always recorded, and Prometheus computes rates from the counters."
	noRemotePlugins = "Tiered storage is built in and loads no plug-ins; see remote.log.storage.url."
	noRefreshThread = "There is no refresh thread: a login replaces a credential after 80% of its lifetime, or 10 minutes."
	noLoginRetries  = "The next login repeats a failed request, at most once a second."
	noJSSE          = "It selects a part of Java's TLS implementation, and Quire uses Go's."
	noTelemetry     = "Clients push metrics only to a Java reporter plug-in. Like Kafka without one, Quire does not ask for them."
	noOffload       = "An assignment is computed within the heartbeat that needs it, as in Kafka 4.4."
	noWarmup        = "Like Kafka 4.4, Quire assigns no warm-up tasks."
	onlySticky      = "Kafka's only task assignor, sticky, is built in."
	onlyStable      = "It is for Kafka's own tests. Quire has only stable versions."
)
