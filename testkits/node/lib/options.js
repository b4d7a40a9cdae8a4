'use strict';
// The options of a cluster, and the command line that they lead to.

const { fileURLToPath } = require('node:url');
const { inspect } = require('node:util');
const { QuireError } = require('./process.js');

/** @import * as api from '../index' */

/** @param {object} others */
function refuseUnknown(others) {
  const [name] = Object.keys(others);
  if (name !== undefined) throw new QuireError(`unknown option ${JSON.stringify(name)}`);
}

/**
 * @template T
 * @param {string} name
 * @param {Record<string, T>} given
 * @param {string} expected
 * @returns {[string, T][]}
 */
function entries(name, given, expected) {
  if (typeof given !== 'object' || given === null || Symbol.iterator in given) {
    throw new QuireError(`${name} is ${inspect(given)}: expected ${expected}`);
  }
  return Object.entries(given);
}

/**
 * Writes values as Kafka reads them.
 * @param {api.Settings} settings
 * @returns {[string, string][]}
 */
function texts(settings) {
  const expected = "names with values, such as { 'retention.ms': '7d' }";
  return entries('settings or configs', settings, expected).map(([key, value]) => [key, text(key, value)]);
}

/**
 * @param {string} name
 * @param {unknown} value
 * @returns {string}
 */
function text(name, value) {
  if (value === undefined || value === null) throw new QuireError(`${name} is ${value}: expected a value`);
  return String(value);
}

/**
 * Refuses anything but an object, or nothing.
 * @param {string} name
 * @param {object | undefined} given
 * @param {string} example
 */
function requireObject(name, given, example) {
  entries(name, /** @type {Record<string, unknown>} */ (given ?? {}), `an object such as ${example}`);
}

/**
 * @param {number[]} nodes
 * @returns {{ nodes: number[] }}
 */
function nodeChoice(nodes) {
  if (nodes.some((id) => id === undefined || id === null)) {
    throw new QuireError(`the nodes are ${inspect(nodes)}: expected node ids, or no argument for all`);
  }
  return { nodes };
}

/**
 * @param {number | api.Topic} topic
 * @returns {{ partitions: number, configs: [string, string][] }}
 */
function readTopic(topic) {
  const { partitions = 1, configs = {}, ...others } = typeof topic === 'object' ? topic : { partitions: topic };
  refuseUnknown(others);
  return { partitions, configs: texts(configs) };
}

/**
 * @param {api.Acl[]} acls
 * @returns {string}
 */
function aclsFlag(acls) {
  if (!Array.isArray(acls)) {
    throw new QuireError(`acls is ${inspect(acls)}: expected a list such as [{ user: 'app', operations: 'read', topic: 'orders' }]`);
  }
  return `--acls=${JSON.stringify(acls, (key, value) => (key === 'operations' ? [value].flat() : value))}`;
}

/**
 * @param {string | URL} file
 * @returns {string}
 */
function applyFlag(file) {
  if (typeof file === 'string') return `--apply=${file}`;
  if (file?.protocol === 'file:') return `--apply=${fileURLToPath(file.href)}`;
  throw new QuireError(`apply has ${inspect(file)}: expected a path such as 'kafka.yaml', or a list of paths`);
}

/**
 * @param {Omit<api.Options, 'startTimeoutMs' | 'onDeath'>} options
 * @returns {string[]}
 */
function commandLine(options) {
  const {
    brokers = 1, port = 0, topics = {}, settings = {}, inMemory, users = {}, tls, acls, containerHost, apply = [], ...others
  } = options;
  refuseUnknown(others);
  const args = ['dev', '--json', '--verbose', `--brokers=${brokers}`, `--port=${port}`];
  args.push('--override=schema.registry.topic.protection.enable=false'); // a test deletes _schemas to start again from id 1
  if (inMemory) args.push('--in-memory');
  if (tls) args.push('--tls');
  if (acls !== undefined) args.push(aclsFlag(acls));
  if (containerHost) args.push(`--container-host=${containerHost}`);
  args.push(...[apply].flat().map(applyFlag));
  for (const [name, topic] of entries('topics', topics, 'names with partition counts, such as { orders: 3 }')) {
    if (name.includes(':')) throw new QuireError(`the topic name ${JSON.stringify(name)} has a colon`);
    const { partitions, configs } = readTopic(topic);
    args.push([`--topic=${name}`, partitions, ...configs.map((pair) => pair.join('='))].join(':'));
  }
  for (const [name, password] of entries('users', users, "names with passwords, such as { app: 'secret' }")) {
    if (name.includes('=')) throw new QuireError(`the user name ${JSON.stringify(name)} has an equals sign`);
    args.push(`--user=${name}=${text(`the password of user ${name}`, password)}`);
  }
  return [...args, ...texts(settings).map((pair) => `--override=${pair.join('=')}`)];
}

/**
 * @param {string} name
 * @param {number} time
 * @returns {number}
 */
function milliseconds(name, time) {
  if (time === null || !Number.isFinite(Number(time))) {
    throw new QuireError(`${name} is ${inspect(time)}: expected a number of milliseconds`);
  }
  return Math.ceil(time);
}

module.exports = { commandLine, milliseconds, nodeChoice, readTopic, requireObject };
