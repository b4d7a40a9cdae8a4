package settings

import "time"

// Static is the settings that a node reads from server.properties alone.
type Static struct {
	NodeID     *int32        `key:"node.id"`
	Roles      []string      `key:"process.roles"`
	StartupMax time.Duration `key:"server.max.startup.time.ms"`

	Broker struct {
		Rack                *string       `key:"broker.rack"`
		HeartbeatInterval   time.Duration `key:"broker.heartbeat.interval.ms"`
		PingTimeout         time.Duration `key:"broker.ping.timeout.ms"`
		RegistrationTimeout time.Duration `key:"initial.broker.registration.timeout.ms"`
		ControlledShutdown  bool          `key:"controlled.shutdown.enable"`
	}
	Network struct {
		RequestBytesMax int32         `key:"socket.request.max.bytes"`
		QueuedBytesMax  int64         `key:"queued.max.request.bytes"`
		SendBuffer      int           `key:"socket.send.buffer.bytes" read:"tuned"`
		ReceiveBuffer   int           `key:"socket.receive.buffer.bytes" read:"tuned"`
		IdleMax         time.Duration `key:"connections.max.idle.ms"`
		ConnectTimeout  time.Duration `key:"socket.connection.setup.timeout.ms" read:"ifset"`
	}
	Quorum struct {
		Voters          string        `key:"controller.quorum.voters" read:"raw"`
		AutoJoin        bool          `key:"controller.quorum.auto.join.enable"`
		FetchTimeout    time.Duration `key:"controller.quorum.fetch.timeout.ms" read:"ifset"`
		ElectionTimeout time.Duration `key:"controller.quorum.election.timeout.ms" read:"ifset"`
		RequestTimeout  time.Duration `key:"controller.quorum.request.timeout.ms"`
	}
	Metadata struct {
		Dir              string        `key:"metadata.log.dir" read:"raw"`
		SegmentBytes     int32         `key:"metadata.log.segment.bytes"`
		SegmentMs        int64         `key:"metadata.log.segment.ms"`
		SnapshotBytes    int64         `key:"metadata.log.max.record.bytes.between.snapshots"`
		SnapshotInterval time.Duration `key:"metadata.log.max.snapshot.interval.ms"`
		RetentionBytes   int64         `key:"metadata.max.retention.bytes"`
		Retention        time.Duration `key:"metadata.max.retention.ms"`
	}
	Logs struct {
		LostDirs                  string        `key:"log.dirs.lost" read:"raw"`
		RecoveryThreads           int           `key:"num.recovery.threads.per.data.dir"`
		MoveThreads               *int          `key:"num.replica.alter.log.dirs.threads"`
		FlushCheckpointMs         int64         `key:"log.flush.offset.checkpoint.interval.ms"`
		LogStartCheckpointMs      int64         `key:"log.flush.start.offset.checkpoint.interval.ms"`
		HighWatermarkCheckpointMs int64         `key:"replica.high.watermark.checkpoint.interval.ms"`
		RetentionCheckMs          int64         `key:"log.retention.check.interval.ms"`
		InitialTaskDelayMs        int64         `key:"log.initial.task.delay.ms"`
		ProducerExpirationCheckMs int64         `key:"producer.id.expiration.check.interval.ms"`
		ScrubInterval             time.Duration `key:"log.scrub.interval.ms"`
	}
	Disk struct {
		WatermarkBytes int64 `key:"disk.watermark.bytes"`
		ReserveBytes   int64 `key:"disk.reserve.bytes"`
		CheckMs        int64 `key:"disk.check.interval.ms"`
	}
	Replica struct {
		LagMax           time.Duration `key:"replica.lag.time.max.ms"`
		FetchWaitMax     time.Duration `key:"replica.fetch.wait.max.ms"`
		FetchBackoff     time.Duration `key:"replica.fetch.backoff.ms"`
		SocketTimeout    time.Duration `key:"replica.socket.timeout.ms"`
		FetchBytesMin    int32         `key:"replica.fetch.min.bytes"`
		FetchBytesMax    int32         `key:"replica.fetch.max.bytes"`
		ResponseBytesMax int32         `key:"replica.fetch.response.max.bytes"`
		ReceiveBuffer    int           `key:"replica.socket.receive.buffer.bytes" read:"tuned"`
		Selector         string        `key:"replica.selector.class"`
	}
	Remote struct {
		Enabled bool   `key:"remote.log.storage.system.enable"`
		URL     string `key:"remote.log.storage.url"`
	}
	Security struct {
		Authorizer           string        `key:"authorizer.class.name"`
		SuperUsers           string        `key:"super.users"`
		AllowIfNoACLs        bool          `key:"allow.everyone.if.no.acl.found"`
		AuditFile            string        `key:"audit.log.file"`
		FailedLoginDelay     time.Duration `key:"connection.failed.authentication.delay.ms"`
		ControllerMechanism  string        `key:"sasl.mechanism.controller.protocol"`
		InterBrokerMechanism string        `key:"sasl.mechanism.inter.broker.protocol"`
		TokenSecret          string        `key:"delegation.token.secret.key" read:"raw"`
	}
	Quota struct {
		Windows           int           `key:"quota.window.num"`
		Window            time.Duration `key:"quota.window.size.seconds"`
		ControllerWindows int           `key:"controller.quota.window.num"`
		ControllerWindow  time.Duration `key:"controller.quota.window.size.seconds"`
	}
	Admin struct {
		Listener           string `key:"admin.listener"`
		ConfiguredListener string `key:"admin.listener" read:"raw"`
		TLS                bool   `key:"admin.ssl.enable"`
	}
	Console struct {
		Listener           string   `key:"console.listener"`
		ConfiguredListener string   `key:"console.listener" read:"raw"`
		TLS                bool     `key:"console.ssl.enable"`
		AllowInsecure      bool     `key:"console.allow.insecure"`
		AllowedHosts       []string `key:"console.allowed.hosts"`

		Issuer       string   `key:"console.oidc.issuer.url"`
		ClientID     string   `key:"console.oidc.client.id"`
		ClientSecret string   `key:"console.oidc.client.secret" read:"raw"`
		Scopes       []string `key:"console.oidc.scopes"`
		UserClaim    string   `key:"console.oidc.user.claim"`
		Truststore   string   `key:"console.oidc.ssl.truststore.location"`

		ConfiguredScopes string   `key:"console.oidc.scopes" read:"raw"`
		UserPrefix       string   `key:"console.oidc.user.prefix"`
		AllowedGroups    []string `key:"console.oidc.allowed.groups"`
	}
	HTTP struct {
		Listener       string   `key:"http.listener"`
		TLS            bool     `key:"http.ssl.enable"`
		AllowInsecure  bool     `key:"http.allow.insecure"`
		AllowedOrigins []string `key:"http.allowed.origins"`
		AllowedHosts   []string `key:"http.allowed.hosts"`
	}
	SchemaRegistry struct {
		Listener      string `key:"schema.registry.listener"`
		TLS           bool   `key:"schema.registry.ssl.enable"`
		AllowInsecure bool   `key:"schema.registry.allow.insecure"`
	}
}

// Dynamic is the settings for which a node follows the dynamic broker configs.
type Dynamic struct {
	ReplicaFetchers       int    `key:"num.replica.fetchers"`
	PerIPOverrides        string `key:"max.connections.per.ip.overrides"`
	UnsafeInternalChanges bool   `key:"unsafe.internal.topic.changes.enable"`

	Logs struct {
		CordonedDirs         []string `key:"cordoned.log.dirs"`
		DiskPercent          float64  `key:"retention.disk.percent"`
		DeleteDelayMs        int64    `key:"log.segment.delete.delay.ms"`
		ProducerExpirationMs int64    `key:"producer.id.expiration.ms"`
		MoveBytesPerSecond   int64    `key:"replica.alter.log.dirs.io.max.bytes.per.second"`
		ScrubBytesPerSecond  int64    `key:"log.scrub.io.max.bytes.per.second"`
	}
	Cleaner struct {
		Enabled        bool    `key:"log.cleaner.enable"`
		Threads        int     `key:"log.cleaner.threads"`
		DedupeBytes    int64   `key:"log.cleaner.dedupe.buffer.size"`
		LoadFactor     float64 `key:"log.cleaner.io.buffer.load.factor"`
		BytesPerSecond float64 `key:"log.cleaner.io.max.bytes.per.second"`
		BackoffMs      int64   `key:"log.cleaner.backoff.ms"`
	}
	Remote struct {
		FetchWaitMs int64 `key:"remote.fetch.max.wait.ms"`
		LookupMs    int64 `key:"remote.list.offsets.request.timeout.ms"`
		Lookups     int   `key:"remote.log.reader.threads"`
	}
}

// Login is the SASL settings that a listener, or one of its mechanisms, may override.
type Login struct {
	Mechanisms    []string      `key:"sasl.enabled.mechanisms"`
	TokenBytesMax int32         `key:"sasl.server.max.receive.size"`
	SessionMax    time.Duration `key:"connections.max.reauth.ms"`
}
