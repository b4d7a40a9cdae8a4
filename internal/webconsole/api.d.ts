// The responses of /api/v1. Times are milliseconds since 1970.
declare namespace Api {
  /** Base64, or null. */
  type Bytes = string | null;
  /** Names the brokers or partitions that a response lacks. */
  interface Gaps { missing?: string[] }
  /** unknown counts the partitions whose metadata may be old, and that have no known fault. */
  interface Replication { underReplicated: number; offline: number; refusingWrites: number; unknown: number }
  interface Session { node: number; login: boolean; user: string; groups?: string[]; singleSignOn: boolean; passwords: boolean }
  type Operation = 'Read' | 'Write' | 'Create' | 'Delete' | 'Alter' | 'Describe' | 'ClusterAction' | 'DescribeConfigs' | 'AlterConfigs' | 'IdempotentWrite';
  /** What the user may do on the topic or group. */
  interface Allowed { allowed: Operation[] }
  interface Permissions { cluster: Operation[]; createTopics: boolean; authorizer: boolean; openWithoutAcls: boolean }

  interface Cluster extends Gaps, Replication { id: string; topics: number; internalTopics: number; partitions: number; brokers: Broker[]; quorum: Quorum | null; versions: Record<number, string> }
  interface Broker { id: number; state: string; down?: boolean; rack: string | null; endpoints: string[]; usage: Usage | null }
  interface Traffic { at: number; bytesIn: number; bytesOut: number }
  /** history has a sample for each ten seconds of the last five minutes, and console is a URL. A broker without a console has neither. */
  interface Usage extends Traffic { connections: number; leaders: number; disks: Disk[]; history?: Traffic[]; console?: string }
  interface Disk { path: string; online: boolean; totalBytes: number; usableBytes: number; logBytes: number }
  interface Quorum { leader: number; epoch: number; highWatermark: number; replicas: { id: number; voter: boolean; logEndOffset: number; lastFetch: number }[] }
  interface Finding { kind: string; problem: boolean; text: string; fix?: string; topic?: string; partition?: number; group?: string; node?: number }
  /** The troubles of applications. unchecked says what they leave out. */
  interface Applications { findings: Finding[]; unchecked?: string[] }
  interface Voter { id: number; state: 'active' | 'up' | 'down' | 'unknown' | 'stalled' | 'behind'; observer?: boolean }
  /** findings is null without the permission. */
  interface Health {
    level: 'ok' | 'unknown' | 'warning' | 'problem'; headline: string; outages: string[]; unchecked: string[]; voters: Voter[]; behind?: boolean; tolerance: string;
    survives: { quorum: number; writes: { failures: number } | null }; findings: Finding[] | null;
  }
  interface Event { at: number; partition: string; kind: string; cause: string; node?: number }
  /** partition is the first of those that it happened to. */
  interface TimelineEvent { at: number; kind: string; partition: string; partitions: number; brokers: number[]; cause: string }

  interface Share { replicas: number; leaders: number; bytes: number }
  interface BrokerShare { id: number; outOfSync: number; now: Share; after: Share }
  interface Move { partition: string; from: number[]; to: number[]; bytes: number }
  interface Obstacle { cause: string; fix: string }
  interface RunningOperation { kind: string; name: string; broker?: number; topic?: string; factor?: number }
  /** left counts moves and changes of leaders, and bytes is what they have yet to copy. moves are the first that run. */
  interface Operations extends Gaps { survives: string; automatic: boolean; brokers: BrokerShare[]; operations: RunningOperation[]; remainder: string; progress: string; paused: boolean; left: number; bytes: number; throttle: number; obstacles: Obstacle[]; moves: Move[]; moveCount: number }
  /** state is ready, running or idle. absence says why a node is not back from its maintenance. */
  interface Plan { state: string; says: string[]; obstacles: Obstacle[]; risks: Obstacle[]; absence: Obstacle[]; brokers: BrokerShare[]; moves: Move[]; moveCount: number }

  /** Bytes per second. */
  interface Rates { produceRate: number; consumeRate: number }
  /** The rates, the mean and the longest throttle time are those of the last 30 to 60 seconds. */
  interface Client extends Rates {
    user: string; clientId: string; host: string; software: string; softwareVersion: string; connections: number; oldPassword?: number;
    brokers: number[]; idleMs: number;
    requestRate: number; batchRate: number; meanBatchBytes: number; throttleMs: number; producedBytes: number; consumedBytes: number;
    topics: (Rates & { name: string; writes?: boolean; reads?: boolean })[]; moreTopics?: boolean;
    /** The quotas that apply to it, by key. Absent without any, or without DescribeConfigs. */
    limits?: Record<string, number>;
    groups: string[]; lastError?: { api: string; text: string; ageMs: number };
  }
  /** total and the rates cover all clients that match. With a topic, the rates are those of that topic. */
  interface Clients extends Gaps, Rates { total: number; clients: Client[]; truncated?: boolean }

  interface User { name: string; mechanisms: string[] }
  interface ACL { principal: string; permission: string; operation: string; type: string; name: string; pattern: string; host: string }
  interface Decision {
    principal: string; host: string; operation: string; resourceType: string; resource: string; allowed: boolean; reason: string;
    groups?: string[]; warning?: string; onlyOutsideGroups?: boolean;
  }
  /** The keys of entity are user, client-id and ip. null is the default of that type. */
  interface Quota { entity: Record<string, string | null>; values: Record<string, number> }
  interface QuotaPreview { says: string; limitsEverybody: boolean }

  /** bytes is -1, and the configs are absent, if the user may not see them. sparse means that there may be fewer records than offsets. */
  interface TopicSummary extends Replication { name: string; partitions: number; replicationFactor: number; offsets: number; transactional?: boolean; sparse?: boolean; bytes: number; cleanupPolicy?: string; retentionMs?: number; mirror?: Mirror }
  /** Only a read-only topic has it. cluster is the id of a copy's source, or of the cluster that the topic has moved to. */
  interface Mirror { state: 'mirroring' | 'promoting' | 'opening' | 'moved'; cluster: string; finding?: string; fix?: string; stopped?: boolean }
  interface Topics extends Gaps { total: number; topics: TopicSummary[] }
  interface Topic extends Gaps, TopicSummary, Allowed { id: string; internal: boolean; wantedReplicationFactor?: number; partitionList: PartitionRow[] }
  interface PartitionRow { partition: number; leader: number; replicas: number[]; isr: number[]; logStartOffset: number; highWatermark: number; bytes: number; remoteBytes?: number; silent?: number[] }
  interface Config { key: string; value: string | null; meaning?: string; source: string; doc?: string; synonyms?: Config[] }
  /** The numbers are what the leaders' next retention check would delete only because of the change. */
  interface ConfigPreview { configs: Config[]; canDelete: boolean; warnings?: string[]; offsets: number }
  /** The plan of a change. */
  interface Proposal<Details> { id: string; lines?: { text: string; tone?: 'warn' | 'bad' }[]; obstacle?: string; body?: unknown; details: Details }
  interface Cut { partition: number; startOffset: number; newStartOffset: number; endOffset: number; deleted: number; kept: number }
  interface Trim { topic: string; partitions: Cut[] }
  interface Offsets extends Gaps { partitions: { partition: number; earliest: number; latest: number; atTime: number }[] }
  interface Erasure { id: string; time: number; keys: number }
  interface KeyForm { key: string; partitions: number[]; keySchema?: string }
  interface KeyCount extends Gaps { records: number; partitions: number[]; keySchema?: string; forms?: KeyForm[]; plan: Proposal<undefined> }
  interface EraseReport { erased: boolean; unreached?: string[]; copies: { partition: number | null; broker: number; place: string; records: number | null; problem?: string }[] }
  interface Commits extends Gaps { groups: { group: string; partition: number; offset: number }[] }

  interface Search extends Gaps { records: LogRecord[]; cursor: string; scanned: number; remaining: number; undecoded?: string; hint?: string; survey?: string }
  interface LogRecord { partition: number; offset: number; timestamp: number; key: Bytes; value: Bytes; keyBytes: number; valueBytes: number; headers: { key: string; value: Bytes }[]; marker?: string; batch: Batch; decodedKey?: Decoded; decodedValue?: Decoded; transaction?: string; cut?: boolean; cells?: Cell[] }
  /** Both are quoted for a CSV file. */
  interface Cell { column: string; text: string }
  /** Absent if the bytes are text, or of no known format. */
  interface Decoded { format: string; schemaId?: number; message?: string; json?: string; error?: string }
  /** It has the id or the GUID by which the record names it. */
  interface Schema { schemaId?: number; guid?: string; format: string; subjects: string[]; text: string; references: { name: string; text: string }[] }
  /** A subject that the registry has not described has only its name and an error. */
  interface SubjectSummary { subject: string; version?: number; id?: number; type?: string; compatibility?: string; error?: string }
  interface Subjects { registry: 'built-in' | 'external' | 'none'; total: number; subjects: SubjectSummary[] }
  /** schema is formatted for reading. mode is absent if the registry has no modes. */
  interface SubjectVersion { subject: string; version: number; versions: number[]; compatibility: string; mode?: string; id: number; type: string; references: { name: string; subject: string; version: number }[]; schema: string; topic?: string; validatedTopics?: string[]; allowed: Operation[] }
  interface Template { json: string; messages: string[]; schemaId: number; version: number; format: string }
  interface Batch { baseOffset: number; lastOffset: number; bytes: number; compression: string; leaderEpoch: number; producerId: number; transactional: boolean }

  interface Partition extends Allowed { leader: number; compacted: boolean; logStartOffset: number; lastStableOffset: number; highWatermark: number; logEndOffset: number; segments: Segment[]; replication?: Replicas }
  interface Segment { baseOffset: number; endOffset: number; bytes: number; largestTimestamp: number; active: boolean }
  interface Replicas { leaderEpoch: number; minIsr: number; replicas: { broker: number; inSync: boolean; state?: string; logEndOffset: number; lag: number }[]; history: { at: number; broker: number; kind: string; cause?: string }[] }
  interface Elections { elections: { partition: number; best: number; explanation: string[] }[]; total: number; unknown?: string }
  interface Lookup { offset: number; removed?: boolean; segment: number; file: string; fileBytes: number; timeIndex?: IndexSearch; offsetIndex: IndexSearch; scanned: ScannedBatch[]; scannedCount: number }
  interface IndexSearch { target: number; entries: number; probes: { key: number; value: number; above: boolean }[]; result: number }
  interface ScannedBatch { position: number; bytes: number; baseOffset: number; lastOffset: number; maxTimestamp: number }
  interface Rule { setting?: string; value?: string; says: string }
  /** earliest is when time alone deletes the segment, or -1. */
  interface RetainedSegment extends Segment { keptBy: Rule[] | null; goesBy?: Rule; earliest: number; location?: string; localCopy?: Rule[] }
  interface RemoteStatus { localStartOffset: number; segments: number; bytes: number; lagSegments: number; lagBytes: number; lastFailure?: { at: number; error: string } }
  /** capAt and capInBytes are -1 without that cap, or if nothing is unread. */
  interface Hold { groups: { group: string; committed: number; unknown?: string; heldBytes: number }[]; heldBytes: number; capAt: number; capInBytes: number; diskFilling?: boolean; says: string }
  interface Retention { now: number; cleanupPolicy: string; retentionMs: number; segmentMs: number; checkIntervalMs: number; oldestTimestamp: number; oldestKeptTimestamp: number; segments: RetainedSegment[]; remote?: RemoteStatus; exact?: { nextStartOffset: number; says: string }; hold?: Hold; age: { least: number; most: number; says: string } }
  interface Cleaner { says: string; bound?: string; running: boolean; firstDirtyOffset: number; firstUncleanableOffset: number; cleanBytes: number; dirtyBytes: number; dirtyRatio: number; lastEnd: number; lastDid?: string; error?: string; tombstones: string }
  interface CleanerPreview { from: number; next: number; partial: boolean; records: Verdict[] }
  interface Verdict { offset: number; key: Bytes; drop: boolean; reason: string; supersededBy?: number; deleteHorizon?: number }

  interface GroupRow { id: string; type: string; state: string }
  interface Groups extends Gaps { total: number; groups: GroupRow[] }
  interface GroupSummary extends GroupRow {
    memberCount: number; topics: string[]; lagRecords: number; lagSeconds: number; waitSeconds: number; lagComplete: boolean;
    uncommittedPartitions: number; uncommittedRecords: number; stuckPartitions: number;
  }
  interface Group extends Gaps, GroupSummary, Allowed {
    coordinator: number; assignor: string; members: Member[]; offsets: Lag[]; stuck?: StuckRecord[]; deadLetterTopic?: string;
    lagHistory?: { ageMs: number; records: number }[];
  }
  /**
   * A partition on which a group with members does not advance. committed is -1 before its first commit there. offset is that of the first
   * record that the client has not got past. With the cause paused, nothing points to that record.
   */
  interface StuckRecord {
    topic: string; partition: number; committed: number; offset: number; seconds: number; cause: 'retries' | 'stopped' | 'paused';
    client: { user?: string; clientId?: string; host?: string }; unread: Omit<Lag, 'topic' | 'partition' | 'committed'>;
  }
  /** Unless exact is true, count is an upper bound. */
  interface WaitingLetters { count: number; exact: boolean }
  interface Member { id: string; instanceId: string | null; clientId: string; host: string; assignment: Record<string, number[] | null> }
  interface Lag { topic: string; partition: number; committed: number; logStartOffset: number; lastStableOffset: number; logEndOffset: number; records: number; exact: boolean; seconds: number; waitSeconds?: number; beyondEnd?: boolean }
  interface GroupEvent { time: string; kind: string; generation: number; member?: string; client?: string; cause?: string }
  /** records and copies count dead letters by the original topic. ends has an offset for each partition of the dead-letter topic. */
  interface Redrive {
    records: Record<string, number>; gone: number; firstGone: string[]; copies: Record<string, number>; sent: number;
    leftOut: LeftOut[]; letters: number; held: number; ends: Record<string, number>; unfinished?: boolean;
  }
  interface LeftOut { reason: string; count: number; first: string[]; cause: string; held: boolean }
  interface Placement { murmur2: number; crc32: number; partitions: number[]; partitioner: string; note?: string }
  interface RedrivePlan extends Gaps, Redrive { otherGroups: string[] }
  interface GroupMove { topic: string; partition: number; committed: number; changes: boolean; skips: number; repeats: number; obstacle?: string }
  interface Reset { moves: GroupMove[] }
  interface OffsetChange { topic: string; partition: number; current: number; offset: number }
}
