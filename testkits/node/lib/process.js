'use strict';
// Runs `quire dev`, and keeps the end of its log.

const { spawn } = require('node:child_process');
const { existsSync } = require('node:fs');
const path = require('node:path');
const { clearTimeout, setTimeout } = require('node:timers'); // a test may fake the global ones

const LOG_CHARACTERS = 32_000;
const ADDRESSES_CHARACTERS = 1 << 24;
const STOP_TIMEOUT_MS = 15_000;
const EXPLAINED_EXITS = ['exit code 1', 'exit code 2']; // quire dev has printed the cause

/**
 * @typedef {object} Client
 * @property {string} user
 * @property {boolean} container
 * @property {Record<string, string>} librdkafka
 * @property {import('../index').KafkaJSConfig} kafkajs
 * @property {{ urls: string[], user: string, password: string }} [schemaRegistry]
 */

/**
 * @typedef {object} Addresses
 * @property {string} bootstrapServers
 * @property {string} console
 * @property {string} [schemaRegistry]
 * @property {string} [http]
 * @property {string} control
 * @property {string} token
 * @property {number} pid
 * @property {string} [caCertificate]
 * @property {string} [containerBootstrapServers]
 * @property {Client[]} clients
 */

class QuireError extends Error {
  name = 'QuireError';
}

/** @returns {string} */
function findBinary() {
  if (process.env.QUIRE_BINARY) return process.env.QUIRE_BINARY;
  const { platform, arch } = process;
  const binary = path.join(__dirname, '..', 'bin', `${platform}-${arch}`, platform === 'win32' ? 'quire.exe' : 'quire');
  if (!existsSync(binary)) {
    throw new QuireError(`this quiretest has no binary for ${platform} on ${arch}: build it with that in TARGETS, or set QUIRE_BINARY`);
  }
  return binary;
}

/**
 * @param {string} binary
 * @param {NodeJS.ErrnoException} cause
 */
function cannotRun(binary, cause) {
  const advice =
    '. The file is not executable, or its file system is mounted noexec: ' +
    'install quiretest elsewhere, or set QUIRE_BINARY to a copy that may run';
  return new QuireError(`cannot run ${binary}: ${cause.code}${cause.code === 'EACCES' ? advice : ''}`, { cause });
}

/**
 * Resolves to undefined if the time runs out. The timer keeps the event loop alive meanwhile.
 * @template T
 * @param {number} milliseconds
 * @param {Promise<T>} promise
 * @returns {Promise<T | undefined>}
 */
function within(milliseconds, promise) {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(undefined), milliseconds);
    promise.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

class Process {
  log = '';
  #binary = findBinary();
  #child;
  #inMemory;
  /** @type {Promise<string>} how the process ended, once all of its log has been read */
  #ended;
  /** @type {Promise<void> | undefined} */
  #closed;

  /**
   * @param {string[]} args
   * @param {boolean} inMemory
   */
  constructor(args, inMemory) {
    this.#inMemory = inMemory;
    // In a session of its own, the broker does not die of a Ctrl-C. It ends with this process in any case.
    const detached = process.platform !== 'win32';
    const child = spawn(this.#binary, args, { stdio: ['ignore', 'pipe', 'pipe'], env: process.env, detached, windowsHide: true });
    this.#child = child;
    this.#ended = new Promise((resolve) => child.on('close', (code, signal) => resolve(signal ?? `exit code ${code}`)));
    child.stderr.setEncoding('utf8').on('data', (text) => {
      this.log += text;
      if (this.log.length > LOG_CHARACTERS) this.log = this.log.slice(-LOG_CHARACTERS).replace(/^.*\n(?=.)/, '');
    });
  }

  /**
   * Waits until the broker serves. From then on, the process does not keep the event loop alive.
   * @param {number} timeoutMs
   * @param {(error: QuireError) => void} onDeath
   * @returns {Promise<Addresses>}
   */
  async serving(timeoutMs, onDeath) {
    try {
      const line = await within(timeoutMs, this.#firstLine());
      if (line === undefined) throw this.error(`quire dev did not serve within ${timeoutMs} ms`);
      const addresses = this.#parse(line);
      for (const handle of [this.#child, this.#child.stdout, this.#child.stderr]) /** @type {{ unref(): void }} */ (handle).unref();
      this.#child.on('close', (code, signal) => {
        if (!this.#closed) onDeath(this.#died(signal ?? `exit code ${code}`));
      });
      return addresses;
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  /** @returns {Promise<string>} */
  #firstLine() {
    return new Promise((resolve, reject) => {
      let output = '';
      this.#child.stdout.setEncoding('utf8').on('data', (text) => {
        if (output.length < ADDRESSES_CHARACTERS) output += text;
        if (output.includes('\n')) resolve(output.slice(0, output.indexOf('\n')));
      });
      this.#child.on('error', (cause) => reject(cannotRun(this.#binary, cause)));
      this.#ended.then((status) => {
        const lines = this.log.trim().split('\n').slice(-5);
        const cause = lines.filter((line) => !/^(time=|See quire dev)/.test(line)).join('\n').replace(/^quire dev: /, '');
        if (cause && EXPLAINED_EXITS.includes(status)) reject(new QuireError(`the broker did not start: ${cause}`));
        else reject(this.error(`the broker did not start (${status}): ${cause}`));
      });
    });
  }

  /**
   * @param {string} line
   * @returns {Addresses}
   */
  #parse(line) {
    try {
      const addresses = JSON.parse(line);
      if (addresses.control) return addresses;
    } catch {
      // The error below shows the line.
    }
    throw this.error(`${this.#binary} printed ${JSON.stringify(line.slice(0, 200))} instead of the addresses of quire dev`);
  }

  /** @param {string} cause */
  error(cause) {
    return new QuireError(`${cause}\n\nThe end of the broker's log:\n${this.log || '(empty)'}`);
  }

  /** @param {string} status */
  #died(status) {
    return this.error(`the broker died (${status})`);
  }

  get running() {
    return !this.#closed && this.#child.exitCode === null && this.#child.signalCode === null;
  }

  /** Throws unless the broker runs. */
  async check() {
    if (this.#closed) throw new QuireError('the broker has been closed');
    if (!this.running) throw await this.explain('the broker died');
  }

  /**
   * Returns the error for a call without an answer, whose cause may be the broker's death.
   * @param {string} otherwise
   */
  async explain(otherwise) {
    const status = await within(2000, this.#ended);
    return status === undefined || this.#closed ? this.error(otherwise) : this.#died(status);
  }

  close() {
    this.#closed ??= this.#end();
    return this.#closed;
  }

  async #end() {
    if (this.#child.pid === undefined) return; // it never ran
    this.#child.kill(this.#inMemory ? 'SIGKILL' : 'SIGTERM'); // in memory, it has nothing to delete
    if ((await within(STOP_TIMEOUT_MS, this.#ended)) === undefined) {
      this.#child.kill('SIGKILL');
      throw this.error(`the broker did not stop within ${STOP_TIMEOUT_MS} ms`);
    }
  }
}

module.exports = { Process, QuireError };
