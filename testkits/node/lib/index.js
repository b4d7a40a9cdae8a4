'use strict';
// The broker as a test sees it. ../index.d.ts documents it. As CommonJS, this module serves both require and import.

const http = require('node:http');
const https = require('node:https');
const { json } = require('node:stream/consumers');
const { commandLine, milliseconds, nodeChoice, readTopic, requireObject } = require('./options.js');
const { Process, QuireError } = require('./process.js');

/** @import * as api from '../index' */
/** @typedef {(method: string, path: string, body?: Record<string, any>) => Promise<any>} Call */

const CALL_TIMEOUT_MS = 45_000; // longer than the broker's own limit, whose error says more
const WAIT_TIMEOUT_MS = 30_000;

// Jest's sandbox hides this symbol of Node.js, and a compiled `await using` needs it.
if (!Symbol.asyncDispose) Object.assign(Symbol, { asyncDispose: Symbol.for('nodejs.asyncDispose') });

/** @param {string | null} text */
const bytes = (text) => (text === null ? null : Buffer.from(text, 'base64'));

/** @param {Error} error */
function raise(error) {
  throw error;
}

/** @param {{ warnings: string[] }} answer */
function warn({ warnings }) {
  for (const warning of warnings) process.emitWarning(warning, 'QuireWarning');
  return warnings;
}

/** @type {typeof api.start} */
async function start(options = {}) {
  const { inMemory = true, startTimeoutMs = 60_000, onDeath = raise, ...rest } = options;
  const args = commandLine({ inMemory, ...rest });
  const child = new Process(args, inMemory);
  return new Quire(child, await child.serving(startTimeoutMs, onDeath));
}

/** @implements {api.Quire} */
class Quire {
  #process;
  #addresses;
  #hasFaults = false;

  /**
   * @param {InstanceType<typeof Process>} child
   * @param {import('./process.js').Addresses} addresses
   */
  constructor(child, addresses) {
    this.#process = child;
    this.#addresses = addresses;
    this.bootstrapServers = addresses.bootstrapServers;
    this.brokers = addresses.bootstrapServers.split(',');
    this.console = addresses.console;
    this.schemaRegistryUrl = addresses.schemaRegistry ?? '';
    this.schemaRegistryUrls = this.schemaRegistryUrl.split(',').filter(Boolean);
    this.httpUrls = (addresses.http ?? '').split(',').filter(Boolean);
    this.pid = addresses.pid;
    this.caCertificate = addresses.caCertificate;
    this.containerBootstrapServers = addresses.containerBootstrapServers;
  }

  get log() {
    return this.#process.log;
  }

  /** @type {api.Quire['clientConfig']} */
  clientConfig(user, options) {
    return this.#client(user, options).librdkafka;
  }

  /** @type {api.Quire['kafkaJSConfig']} */
  kafkaJSConfig(user, options) {
    return this.#client(user, options).kafkajs;
  }

  /** @type {api.Quire['schemaRegistryConfig']} */
  schemaRegistryConfig(user, options) {
    const registry = this.#client(user, options).schemaRegistry;
    if (!registry) throw new QuireError('the broker has no schema registry: remove schema.registry.listener from settings');
    return {
      host: registry.urls[0],
      ...(registry.user && { auth: { username: registry.user, password: registry.password } }),
      ...(this.caCertificate && { agent: new https.Agent({ ca: this.caCertificate }) }),
    };
  }

  /** @type {api.Quire['createTopic']} */
  async createTopic(name, topic = 1) {
    const { replicationFactor, ...rest } = typeof topic === 'object' ? topic : { partitions: topic };
    const { partitions, configs } = readTopic(rest);
    await this.#call('POST', '/create-topic', { topic: name, partitions, replicationFactor, configs: Object.fromEntries(configs) });
  }

  /** @type {api.Quire['leader']} */
  async leader(topic, partition) {
    return (await this.#call('POST', '/leader', { topic, partition })).node;
  }

  /** @type {api.Quire['records']} */
  async records(topic, count, timeoutMs = WAIT_TIMEOUT_MS) {
    /** @type {{ records: api.StoredRecord<string>[] }} */
    const { records } = await this.#call('POST', '/records', { topic, count, timeoutMs: milliseconds('the timeout', timeoutMs) });
    return records.map((record) => ({
      ...record,
      key: bytes(record.key),
      value: bytes(record.value),
      headers: record.headers.map(({ key, value }) => ({ key, value: bytes(value) })),
    }));
  }

  /** @type {api.Quire['waitForGroup']} */
  async waitForGroup(group, members, timeoutMs = WAIT_TIMEOUT_MS) {
    await this.#call('POST', '/wait-for-group', { group, members, timeoutMs: milliseconds('the timeout', timeoutMs) });
  }

  /** @type {api.Quire['delay']} */
  async delay(time, selection) {
    return this.#inject({ delayMs: milliseconds('the delay', time) }, selection);
  }

  /** @type {api.Quire['fail']} */
  fail(error, selection) {
    return this.#inject({ error }, selection);
  }

  /** @type {api.Quire['disconnect']} */
  disconnect(selection) {
    return this.#inject({ disconnect: true }, selection);
  }

  /** @type {api.Quire['loseResponse']} */
  loseResponse(selection) {
    return this.#inject({ disconnect: true, afterHandling: true, times: selection?.times ?? 1 }, selection);
  }

  async clearFaults() {
    await this.#call('DELETE', '/faults');
  }

  /** @type {api.Quire['reset']} */
  async reset(options) {
    requireObject('the argument of reset', options, '{ data: true }');
    return warn(await this.#call('POST', '/reset', options));
  }

  /** @param {number[]} nodes */
  async stop(...nodes) {
    await this.#call('POST', '/stop', nodeChoice(nodes));
  }

  /** @param {number[]} nodes */
  async kill(...nodes) {
    await this.#call('POST', '/kill', nodeChoice(nodes));
  }

  /** @param {number[]} nodes */
  async restart(...nodes) {
    await this.#call('POST', '/restart', nodeChoice(nodes));
  }

  /** @type {api.Quire['moveLeader']} */
  async moveLeader(topic, partition, node) {
    return (await this.#call('POST', '/move-leader', { topic, partition, node })).node;
  }

  /** @type {api.Quire['moveCoordinator']} */
  async moveCoordinator(of, node) {
    return (await this.#call('POST', '/move-coordinator', { node, ...(typeof of === 'string' ? { group: of } : of) })).node;
  }

  /** @param {string} group */
  async rebalance(group) {
    await this.#call('POST', '/rebalance', { group });
  }

  /** @type {api.Quire['expireMember']} */
  async expireMember(group, clientId) {
    return (await this.#call('POST', '/expire-member', { group, clientId })).removedMember;
  }

  async close() {
    try {
      const reports = this.#hasFaults && this.#process.running;
      this.#hasFaults = false;
      if (reports) warn(await this.#call('POST', '/warnings'));
    } finally {
      await this.#process.close();
    }
  }

  [Symbol.asyncDispose]() {
    return this.close();
  }

  /**
   * Returns a copy, which a client may change.
   * @param {string} [user]
   * @param {api.ClientOptions} [options]
   * @returns {import('./process.js').Client}
   */
  #client(user, { container = false } = {}) {
    if (container && !this.containerBootstrapServers) {
      throw new QuireError('the broker has no listener for containers: start it with containerHost');
    }
    const client = this.#addresses.clients.find((each) => each.container === container && each.user === (user ?? each.user));
    if (!client) throw new QuireError(`the broker has no user ${JSON.stringify(user)}: give it in users`);
    return JSON.parse(JSON.stringify(client));
  }

  /**
   * @param {object} effect
   * @param {api.Selection} [selection]
   */
  async #inject(effect, selection) {
    requireObject('the selection', selection, "{ topic: 'orders' }");
    const { id } = await this.#call('POST', '/faults', { ...selection, ...effect });
    this.#hasFaults = true;
    return new Fault(this.#call, `/faults/${id}`);
  }

  /** @type {Call} */
  #call = async (method, path, body) => {
    await this.#process.check();
    const { control, token } = this.#addresses;
    const timeout = CALL_TIMEOUT_MS + Math.max(body?.timeoutMs ?? 0, 0);
    // An agent of its own uses no proxy, and keeps no connection open.
    const options = { method, headers: { authorization: `Bearer ${token}` }, agent: new http.Agent(), timeout };
    let status, answer;
    try {
      /** @type {http.IncomingMessage} */
      const response = await new Promise((resolve, reject) => {
        const request = http.request(control + path, options, resolve).on('error', reject);
        request.on('timeout', () => request.destroy(new Error(`${timeout} ms have passed`)));
        request.end(body && JSON.stringify(body));
      });
      status = response.statusCode;
      answer = /** @type {{ error: string }} */ (await json(response));
    } catch (error) {
      throw await this.#process.explain(`${method} ${path} got no answer: ${error}`);
    }
    if (status !== 200) throw new QuireError(answer.error);
    return answer;
  };
}

/** @implements {api.Fault} */
class Fault {
  #call;
  #path;
  /** @type {number | undefined} */
  #finalHits;

  /**
   * @param {Call} call
   * @param {string} path
   */
  constructor(call, path) {
    this.#call = call;
    this.#path = path;
  }

  /** @returns {Promise<number>} */
  async hits() {
    return this.#finalHits ?? (await this.#call('GET', this.#path)).hits;
  }

  async remove() {
    this.#finalHits ??= (await this.#call('DELETE', this.#path)).hits;
  }

  [Symbol.asyncDispose]() {
    return this.remove();
  }
}

module.exports = { start, QuireError };
