// Interpolated values become text nodes and attributes, never markup. Text nodes show invisible characters as escapes.
import { h } from 'preact';
import htm from 'htm';
import { access } from './access.js';
import { count, escaped, percent, sentence } from './format.js';
import { param, setParams } from './router.js';

/** @typedef {import('preact').ComponentChildren} Content */

/** @param {Content} content @returns {Content} */
const shown = (content) => typeof content === 'string' ? escaped(content) : Array.isArray(content) ? content.map(shown) : content;

export const html = htm.bind((type, props, ...children) => h(type, props, ...children.map(shown)));

/** @param {string} href @param {Content} text */
export const link = (href, text) => html`<a href=${href}>${text}</a>`;

/** @param {Content} text @param {string} tone ok, warn, bad, info or none */
export const badge = (text, tone = '') => html`<span class="badge ${tone}">${text}</span>`;

/** @param {Content} text */
export const muted = (text) => html`<span class="muted">${text}</span>`;

/** @param {Content} text */
export const code = (text) => html`<code>${text}</code>`;

// A command is in backticks, or is quire with its subcommand, and then flags, numbers, and names that these follow.
const commands = /`((?:quire |kafka-)[^`]+)`|\b(quire (?:(?:backup|cluster|config|erase|explain|group|mirror|topic) )?[a-z][a-z-]*(?: (?:--[\w-]+|[\w.-]*\d\b|[\w.-]+(?= (?:\d|--))))*)/;

/** Sets the commands of a message in code font. @param {string} text */
export const withCommands = (text) => sentence(text).split(commands).map((part, i) => part && i % 3 ? code(part) : part);

/** @param {Content} text @param {string} explanation is its tooltip */
export const explained = (text, explanation) => html`<abbr title=${explanation}>${text}</abbr>`;

/** @param {Content} text */
export const empty = (text) => html`<p class="empty">${text}</p>`;

/** @param {Content} text */
export const notice = (text, tone = 'info') => html`<p class="notice ${tone}" role=${tone === 'bad' ? 'alert' : 'status'}>${text}</p>`;

/** @param {string} text @param {() => unknown} onClick */
export const button = (text, onClick, style = '', disabled = false) => html`<button type="button" class=${style} disabled=${disabled} onClick=${onClick}>${text}</button>`;

/** @param {number} part @param {number} whole */
export const bar = (part, whole, tone = 'info') => html`<span class="bar ${tone}"><span style=${{ width: percent(part, whole) }} /></span>`;

/** @param {string} title @param {Content} body @param {Content} [aside] */
export const card = (title, body, aside) => html`<section class="card"><header><h2>${title}</h2>${aside}</header>${body}</section>`;

/** @param {Record<string, Content>} values */
export const stats = (values, style = 'stats') => html`
  <dl class=${style}>${Object.entries(values).map(([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`;

/** @param {string} title @param {[string, string][]} parents as [path, name] @param {Content} [actions] */
export function heading(title, parents, actions) {
  document.title = `${escaped(title)} · Quire`;
  return html`<header class="heading">
    <div>${parents.length > 0 && html`<nav aria-label="Breadcrumb">${parents.map(([path, name]) => link(path, name))}</nav>`}<h1>${title}</h1></div>
    <div class="actions">${actions}</div>
  </header>`;
}

/**
 * Shows links to the tabs that are offered, and the content of the current one. Without a slug, that is the first.
 * @param {(rest: string) => string} path @param {string} asked @param {[slug: string, name: string, content: () => Content, offered?: boolean][]} every
 */
export function tabs(path, asked, every) {
  const all = every.filter(([, , , offered = true]) => offered);
  const current = asked || all[0]?.[0];
  return html`
  <nav class="tabs" aria-label="Views">
    ${all.map(([slug, name]) => html`<a href=${path(slug && `/${slug}`)} aria-current=${slug === current ? 'page' : undefined}>${name}</a>`)}
  </nav>
  ${all.find(([slug]) => slug === current)?.[2]() ?? empty('There is no such view, or you lack the permission for it.')}`;
}

/**
 * by makes a column sortable: a row's value, or the API's name of the order if the node sorts. Numbers begin with the largest.
 * @template T
 * @typedef {[title: string, cell: (row: T) => Content, style?: string, by?: string | ((row: T) => string | number)]} Column
 */

/** @template T @param {Column<T>} column */
const orderOf = ([title, , , by]) => typeof by === 'string' ? by : title.toLowerCase();

/** @template T @param {Column<T>} column */
function columnHeader(column) {
  const [title, , style, by] = column;
  if (!by) return html`<th scope="col" class=${style}>${title}</th>`;
  const [chosen, reverse] = [param('sort') === orderOf(column), param('reverse') === 'true'];
  const sort = () => setParams({ sort: orderOf(column), reverse: chosen && !reverse ? 'true' : '', skip: '' });
  return html`<th scope="col" class=${style} aria-sort=${chosen ? Boolean(style?.includes('num')) === reverse ? 'ascending' : 'descending' : undefined}>${button(title, sort, 'sort')}</th>`;
}

/** @template T @param {T[]} rows @param {Column<T>[]} columns */
function sorted(rows, columns) {
  const [, , style, by] = columns.find((column) => orderOf(column) === param('sort')) ?? [];
  if (typeof by !== 'function') return rows;
  const sign = Boolean(style?.includes('num')) === (param('reverse') === 'true') ? 1 : -1;
  const { compare } = new Intl.Collator('en', { numeric: true });
  return rows.toSorted((a, b) => {
    const [x, y] = [by(a), by(b)];
    return sign * (typeof x === 'number' && typeof y === 'number' ? x - y : compare(String(x), String(y)));
  });
}

/**
 * @template T
 * @param {string} label @param {T[]} rows @param {Column<T>[]} columns
 * @param {{none?: string, key?: (row: T) => string, paged?: boolean}} [options] key keeps the focus on a row that moves
 */
export function table(label, rows, columns, { none = 'None.', key, paged } = {}) {
  if (rows.length === 0) return empty(none);
  const all = sorted(rows, columns);
  return html`<div class="scroll" tabindex="0" role="group" aria-label=${label}><table aria-label=${label}>
    <thead><tr>${columns.map(columnHeader)}</tr></thead>
    <tbody>${(paged ? pageOf(all) : all).map((row) => html`<tr key=${key?.(row)}>${columns.map(([title, cell, style]) => html`<td class=${style} data-title=${title}>${cell(row)}</td>`)}</tr>`)}</tbody>
  </table></div>${paged && pager(rows.length)}`;
}

export const pageSize = 50;
export const pageStart = () => Math.max(0, parseInt(param('skip')) || 0);

/** @template T @param {T[]} rows */
export const pageOf = (rows) => rows.slice(pageStart(), pageStart() + pageSize);

/** @param {number} total */
export const pager = (total, start = pageStart()) => (total > pageSize || start > 0) && html`<footer>
  ${muted(`${count(Math.min(start + 1, total))}–${count(Math.min(start + pageSize, total))} of ${count(total)}`)}
  ${button('Previous', () => setParams({ skip: Math.max(0, start - pageSize) || '' }), '', start === 0)}
  ${button('Next', () => setParams({ skip: start + pageSize }), '', start + pageSize >= total)}
</footer>`;

/** @param {string[] | undefined} missing @param {string[]} [known] what the page has said already */
export const gaps = (missing, known) => missing?.some((gap) => !known?.includes(gap)) && notice(`Incomplete: ${missing.slice(0, 3).join('; ')}.`, 'warn');

/**
 * Shows a resource's error, what it lacks, and its data. The frame of the page reports a node that is down.
 * @template {object} T
 * @param {import('./api.js').Resource<T>} resource @param {(data: T) => Content} show @param {string[]} [knownGaps]
 */
export const loaded = ({ data, error }, show, knownGaps) => html`
  ${error && (error.status > 0 || !access.session) && notice(sentence(error.message), error.transient || error.status === 404 || error.status === 400 ? 'bad' : 'info')}
  ${error?.status === 0 && access.session && !data && html`<p class="empty">Not loaded, because the request got no answer.</p>`}
  ${gaps(/** @type {Api.Gaps | undefined} */ (data)?.missing, knownGaps)}
  ${data ? show(data) : !error && html`<p class="empty" aria-busy="true">Loading…</p>`}`;
