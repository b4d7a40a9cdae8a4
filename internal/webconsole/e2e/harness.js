// Runs bin/quire and Chromium. CHROMIUM names the browser; SCREENSHOTS names a directory for a picture of each audited view.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { after, afterEach, before } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { chromium } from 'playwright-core';

export const binary = fileURLToPath(new URL('../../../bin/quire', import.meta.url));
const axeSource = readFileSync(new URL(import.meta.resolve('axe-core/axe.min.js')), 'utf8');
export const desktop = { width: 1360, height: 860 };
export const phone = { width: 375, height: 740 };
const running = new Set();
const complaints = [];
let browser, context;

/** Any other guard that fires fails the test. A new topic or leader explains the first, and a busy machine the others. */
const expectedGuards = new Set([
  'repeated-refusal', 'fence', 'unfit', 'handover', 'controller-yield', 'self-demotion', 'isr-shrink', 'disconnect-clients',
]);

/** What each kind of fault explains, as in internal/testing/guardtest. */
const guardsOf = {
  kill: ['log-incomplete', 'set-aside'],
  reassignment: ['stray', 'stray-removal', 'copy-again'],
};

/** Permits the guards of these kinds of fault in all tests of a file. */
export function expectGuardsOf(...faults) {
  faults.flatMap((fault) => guardsOf[fault]).forEach((guard) => expectedGuards.add(guard));
}

/** The page that all tests drive. */
export let page;

/** Runs in the page. Live data must not replace the elements that axe is looking at. */
function holdResponsesDuringAudits() {
  const { json } = Response.prototype;
  Response.prototype.json = function () { return json.call(this).finally(() => window.auditing); };
}

/** Runs in the page. The excluded rows and cells only repeat markup. */
async function findViolations(runOnly) {
  window.auditing = window.axe.run({ exclude: ['tbody tr:nth-child(n+6)', '.cells i'] }, { runOnly, resultTypes: ['violations'], preload: false });
  const found = (await window.auditing).violations.map((v) => `${v.id}: ${v.nodes[0].html} ${v.nodes[0].failureSummary}`);
  const cut = [...document.querySelectorAll('.scroll')].filter((table) => innerWidth < 760 && table.scrollWidth > table.clientWidth);
  found.push(...cut.map((table) => `the table ${table.ariaLabel} does not fit a phone`));
  return document.documentElement.scrollWidth > innerWidth ? [...found, 'the page scrolls sideways'] : found;
}

before(async () => {
  browser = await chromium.launch({
    executablePath: process.env.CHROMIUM ?? execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim(),
    args: ['--disable-gpu', '--disable-quic', '--disable-background-networking', '--disable-component-update', '--disable-sync'],
  });
  context = await browser.newContext({ viewport: desktop, reducedMotion: 'reduce', timezoneId: 'Asia/Kolkata' });
  context.setDefaultTimeout(Number(process.env.TIMEOUT_MS ?? 90_000));
  page = await newPage();
});

/** Opens a tab whose errors fail the test. */
export async function newPage() {
  const tab = await context.newPage();
  await tab.addInitScript(holdResponsesDuringAudits);
  tab.on('pageerror', (error) => complaints.push(error.stack));
  tab.on('console', (m) => m.type() === 'error' && !m.text().startsWith('Failed to load resource') && complaints.push(m.text()));
  tab.on('request', (r) => r.url().includes('http://127.0.0.1:') || complaints.push(`request to ${r.url()}`));
  return tab;
}

afterEach(() => assert.deepEqual(complaints.splice(0), []));

after(async () => {
  await browser?.close();
  await Promise.all([...running].map((stop) => stop()));
});

/** Starts a quire command that goes on running. */
export function run(...args) {
  const child = spawn(binary, args, { stdio: ['ignore', 'pipe', 'pipe'] });
  const exited = once(child, 'exit');
  const stop = (signal) => {
    child.kill(signal);
    return exited;
  };
  running.add(stop);
  return { child, stop };
}

/** Starts nodes, and returns when their console is up. */
export async function start(...args) {
  const { child, stop } = run(...args);
  let [output, log] = ['', ''];
  createInterface(child.stderr).on('line', (line) => {
    log += `${line}\n`;
    const guard = / guard=([a-z-]+)$/.exec(line)?.[1];
    if (guard && !expectedGuards.has(guard)) complaints.push(line);
  });
  for await (const line of createInterface(child.stdout)) {
    output += `${line}\n`;
    const url = /console is at (\S+)/.exec(line)?.[1];
    if (url) return { url, stop, log: () => log, address: /127\.0\.0\.1:\d+/.exec(output)[0] };
  }
  throw new Error(`quire ${args.join(' ')} ended:\n${output}${log}`);
}

export const base64 = (data) => Buffer.from(data).toString('base64');

/** Retries while another broker has not yet heard of a new topic. */
export async function apiOf(url, method, path, body, attempts = 300) {
  const response = await fetch(`${url}/api/v1${path}`, { method, body: JSON.stringify(body), headers: { 'Content-Type': 'application/json' } });
  const result = await response.json();
  if ([404, 503].includes(response.status) && attempts > 0) return setTimeout(100).then(() => apiOf(url, method, path, body, attempts - 1));
  assert.ok(response.ok, result.error);
  return result;
}

export const see = (text, within = page) => within.getByText(text).first().waitFor();
export const press = (name, within = page) => within.getByRole('button', { name, exact: true }).click();
export const follow = (name) => page.getByRole('link', { name, exact: true }).last().click();
export const fill = (label, text) => page.getByLabel(label, { exact: true }).fill(text);
export const choose = (name, label) => page.getByRole('combobox', { name }).selectOption({ label });
export const dialog = () => page.getByRole('dialog');
export const rows = (name, within = page) => within.getByRole('table', { name }).locator('tbody tr');

/** Confirms the open dialog, and waits until the node has accepted it. */
export async function confirm(name) {
  await press(name, dialog());
  await dialog().waitFor({ state: 'detached' });
}

/** Runs axe on the current view: every rule in light on a desktop, and those of colour and layout in dark on a phone. */
export async function audit(name) {
  await page.waitForFunction(() => !document.querySelector('[aria-busy=true]'));
  if (await page.evaluate(() => !window.axe)) await page.evaluate(axeSource);
  for (const [colorScheme, viewport, rules] of [['dark', phone, ['color-contrast', 'scrollable-region-focusable']], ['light', desktop]]) {
    await page.setViewportSize(viewport);
    await page.emulateMedia({ colorScheme });
    const found = await page.evaluate(findViolations, rules);
    complaints.push(...found.map((text) => `${name}, ${colorScheme}: ${text}`));
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${colorScheme}.png`, fullPage: true, caret: 'initial' });
  }
}
