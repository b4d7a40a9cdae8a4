/// <reference lib="esnext.disposable" />

/** Starts a cluster, and resolves when it serves. It does not keep this process alive, and ends with it. */
export function start(options?: Options): Promise<Quire>;

/** A time or a size may have a unit, as in `'7d'` or `'1GiB'`. */
export type Settings = Record<string, string | number | boolean | string[]>;

export interface Topic {
  /** The default is 1. */
  partitions?: number;
  configs?: Settings;
}

/** Allows or denies operations on each resource that it names. `'*'` stands for all users or names. */
export interface Acl {
  user: string;
  /** Kafka's, such as read, write and all. producer and consumer stand for what such a client needs. */
  operations: string | string[];
  topic?: string;
  group?: string;
  transactionalId?: string;
  cluster?: boolean;
  /** The names match the start of a name. */
  prefix?: boolean;
  deny?: boolean;
}

export interface Options {
  /** The default is 1. */
  brokers?: number;
  /** The port of the first broker. The default is a free one. */
  port?: number;
  /** Topics to create, each with its number of partitions. */
  topics?: Record<string, number | Topic>;
  /** Files or directories of `quire apply`. The cluster starts with their topics, schemas, users and rights. */
  apply?: string | URL | (string | URL)[];
  /** Broker settings, such as `{ 'num.partitions': 3 }`. */
  settings?: Settings;
  /** Names with passwords. Clients must then log in, with PLAIN or SCRAM. */
  users?: Record<string, string>;
  /** Clients must use TLS. */
  tls?: boolean;
  /** Clients may do only what these allow. */
  acls?: Acl[];
  /** The name by which containers reach this machine, such as host.docker.internal. They get a listener of their own. */
  containerHost?: string;
  /** The default is true. With false, the data is in a temporary directory. */
  inMemory?: boolean;
  /** The default is 60,000. */
  startTimeoutMs?: number;
  /** Called if the broker dies. By default the error is thrown as an uncaught exception, which test runners report. */
  onDeath?: (error: QuireError) => void;
}

/** The requests that a fault hits. By default, those are all Produce requests. */
export interface Selection {
  /** Such as Fetch or OffsetCommit. */
  api?: string;
  topic?: string;
  partition?: number;
  group?: string;
  clientId?: string;
  node?: number;
  /** The fault ends after this many requests. With 0 it lasts until it is removed. */
  times?: number;
  /** The request takes effect first. */
  afterHandling?: boolean;
}

export interface ClientOptions {
  /** Use the listener of `containerHost`. */
  container?: boolean;
}

type Login<Mechanism> = { mechanism: Mechanism; username: string; password: string };

export interface KafkaJSConfig {
  brokers: string[];
  ssl?: { ca: string[] };
  sasl?: Login<'plain'> | Login<'scram-sha-256'> | Login<'scram-sha-512'>;
}

/** The argument of `new SchemaRegistry` in @kafkajs/confluent-schema-registry. */
export interface SchemaRegistryConfig {
  /** The first node's URL, because that client takes only one. */
  host: string;
  auth?: { username: string; password: string };
  /** With `tls`, an https.Agent that trusts the cluster. It is `any` so that these types do not need those of Node.js. */
  agent?: any;
}

/** Buffer, in a project that has the types of Node.js. */
type NodeBuffer = typeof globalThis extends { Buffer: { alloc(size: number): infer B } } ? B : Uint8Array;

/** A record of a topic. */
export interface StoredRecord<Bytes = NodeBuffer> {
  partition: number;
  offset: number;
  /** In milliseconds. */
  timestamp: number;
  key: Bytes | null;
  value: Bytes | null;
  headers: { key: string; value: Bytes | null }[];
}

/** A running cluster. Node ids count from 1. */
export interface Quire extends AsyncDisposable {
  /** The brokers' addresses, joined by commas. */
  readonly bootstrapServers: string;
  /** The same addresses as a list, for KafkaJS. */
  readonly brokers: string[];
  /** The URL of the web console. */
  readonly console: string;
  /** The URLs of the nodes' schema registry, joined by commas. A node keeps its URL across restarts. */
  readonly schemaRegistryUrl: string;
  /** The same URLs as a list. */
  readonly schemaRegistryUrls: string[];
  /** The URL at which each node writes and reads records over HTTP. */
  readonly httpUrls: string[];
  readonly pid: number;
  /** The last lines of the broker's log. */
  readonly log: string;
  /** With `tls`, the PEM certificate that clients must trust. */
  readonly caCertificate: string | undefined;
  /** With `containerHost`, the brokers' addresses for containers. */
  readonly containerBootstrapServers: string | undefined;

  /** Returns librdkafka's settings for a user, by default the first: the addresses, TLS and the login. */
  clientConfig(user?: string, options?: ClientOptions): Record<string, string>;
  /** Returns the same for KafkaJS. */
  kafkaJSConfig(user?: string, options?: ClientOptions): KafkaJSConfig;
  /** Returns what a client of the schema registry needs: a URL, TLS and the login. */
  schemaRegistryConfig(user?: string, options?: ClientOptions): SchemaRegistryConfig;

  /** Creates a topic that does not exist, by default with one partition. */
  createTopic(name: string, topic?: number | (Topic & { replicationFactor?: number })): Promise<void>;
  /** Resolves to the node that leads a partition, by default 0. After a kill, it waits for the next leader. */
  leader(topic: string, partition?: number): Promise<number>;
  /** Resolves to a topic's committed records, by partition and offset. Waits until there are at least `count`, by default for 30 s. */
  records(topic: string, count?: number, timeoutMs?: number): Promise<StoredRecord[]>;
  /** Waits until a group has this many members, by default 1, and its rebalance is over. */
  waitForGroup(group: string, members?: number, timeoutMs?: number): Promise<void>;

  /** Holds requests back. */
  delay(milliseconds: number, selection?: Selection): Promise<Fault>;
  /** Answers requests with one of Kafka's errors, such as NOT_ENOUGH_REPLICAS. */
  fail(error: string, selection?: Selection): Promise<Fault>;
  /** Closes the connection instead of handling a request. */
  disconnect(selection?: Selection): Promise<Fault>;
  /** Handles a request, and closes the connection instead of answering. `times` defaults to 1. */
  loseResponse(selection?: Selection): Promise<Fault>;
  /** Removes all faults. */
  clearFaults(): Promise<void>;
  /**
   * Removes all faults and restarts stopped nodes. Tests that share a broker call it in `afterEach`.
   * It emits a process warning for each fault that was never hit, and resolves to their texts.
   * With `data`, it also empties the topics of `start`, whose offsets go on, and deletes the other topics and the groups without members.
   * Schemas always stay, because serializers cache their ids. To start again from id 1, delete the topic _schemas.
   */
  reset(options?: { data?: boolean }): Promise<string[]>;

  /** Stops nodes, by default all, as SIGTERM would. */
  stop(...nodes: number[]): Promise<void>;
  /** Stops nodes, by default all, as kill -9 would. */
  kill(...nodes: number[]): Promise<void>;
  /** Starts nodes, by default all, again with their addresses and data, and waits until they serve. */
  restart(...nodes: number[]): Promise<void>;
  /** Moves a partition's leader to `node`, by default the next that runs. Resolves to the new leader. */
  moveLeader(topic: string, partition?: number, node?: number): Promise<number>;
  /** Moves the coordinator of a group or a transactional id. Resolves to the new coordinator. */
  moveCoordinator(of: string | { transactionalId: string }, node?: number): Promise<number>;
  /** Makes a group's consumers revoke their partitions, as if another one joined and left. Resolves at once. */
  rebalance(group: string): Promise<void>;
  /** Removes a member as the end of its session would, so that it loses its partitions without a commit. Resolves to its id. */
  expireMember(group: string, clientId?: string): Promise<string>;

  /** Ends the cluster and deletes its data. It warns of faults that were never hit, as `reset` does. */
  close(): Promise<void>;
}

/** An injected fault. `await using` removes it. */
export interface Fault extends AsyncDisposable {
  /** Counts the requests that the fault has hit, also after its removal. */
  hits(): Promise<number>;
  /** Ends the fault, unless it has ended. A request that is being delayed waits out its delay. */
  remove(): Promise<void>;
}

/** The broker did not start, refused a call, or died. */
export class QuireError extends Error {}
