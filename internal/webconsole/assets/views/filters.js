// The form above a topic's records. Its state is in the URL, under the names of the API's parameters.
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { count, time } from '../lib/format.js';
import { checkbox, field, positionField, positionOf, select, timeField, valuesOf } from '../lib/forms.js';
import { param, setParams } from '../lib/router.js';
import { badge, html } from '../lib/widgets.js';
import { formatNames } from './record.js';

/** @type {Record<string, string>} */
const starts = { newest: 'Newest', oldest: 'Oldest', offset: 'An offset', time: 'A time', end: 'Live tail' };
const texts = ['text', 'value', 'keyIs', 'key', 'header', 'where'];

/** What each filter behind the button says while it is set. @type {Record<string, (value: string) => string>} */
const summaries = {
  partition: (n) => `Partition ${n}`,
  from: (start) => ({ offset: `From offset ${count(Number(param('at')))}`, time: `From ${time(Number(param('at')))}`, oldest: 'Oldest first' })[start] ?? starts[start],
  until: (ms) => `Before ${time(Number(ms))}`,
  keyIs: (text) => `Key is: ${text}`, key: (text) => `Key contains: ${text}`,
  value: (text) => `Value: ${text}`, header: (text) => `Header: ${text}`, where: (text) => text,
  ignoreCase: () => 'Any case', committed: () => 'Committed', keyFormat: (format) => `Keys: ${formatNames[format]}`, valueFormat: (format) => `Values: ${formatNames[format]}`,
};

export const searchParams = ['text', 'at', ...Object.keys(summaries)];

/** Whether the records are chosen by their content or by an end time, so that many may be passed over. */
export const isSearch = () => [...texts, 'until'].some(param);

/** @type {Record<string, string>} */
const defaults = { from: 'newest', keyFormat: 'auto', valueFormat: 'auto', ignoreCase: 'false', committed: 'false' };

/** @param {string} name */
const current = (name) => param(name) || (defaults[name] ?? '');

/** @param {{partitions: number, search: () => void}} props search runs the search again, also if nothing has changed */
export function Filters({ partitions, search }) {
  const [open, setOpen] = useState(false);
  const form = useRef(/** @type {HTMLFormElement | null} */ (null));
  const from = current('from');
  // A link can change the URL, and the fields must then show what applies.
  useLayoutEffect(() => {
    for (const name of texts) {
      const input = form.current?.elements.namedItem(name);
      if (input instanceof HTMLInputElement) input.value = param(name);
    }
  }, texts.map(param));
  useLayoutEffect(() => {
    const input = form.current?.elements.namedItem('until');
    if (input instanceof HTMLInputElement) input.value = input.defaultValue;
  }, [param('until')]);

  /** Applies all that the form shows, with a change. @param {import('../lib/router.js').Params} change */
  function apply(change) {
    const values = valuesOf(/** @type {HTMLFormElement} */ (form.current));
    const until = values.until && new Date(values.until).getTime();
    setParams({ ...values, at: values.at ? positionOf(from, values) : param('at'), until, ...change });
  }
  /** @param {Event} event */
  function submit(event) {
    event.preventDefault();
    apply({});
    search();
  }
  /** @param {string} start */
  const seek = (start) => apply({ from: start, at: { offset: 0, time: (Math.floor(Date.now() / 60_000) - 5) * 60_000 }[start] });
  /** @param {string} label @param {string} name @param {string[][]} options */
  const chooser = (label, name, options) => select(label, current(name), options, (value) => apply({ [name]: value }));
  /** @param {string} label @param {string} name */
  const toggle = (label, name) => checkbox(label, param(name) === 'true', (on) => apply({ [name]: on ? 'true' : '' }));
  const applied = Object.keys(summaries).filter((name) => current(name) !== (defaults[name] ?? ''));

  return html`<form class="filters" role="search" ref=${form} onSubmit=${submit} onInvalidCapture=${() => setOpen(true)}>
    <div class="search">
      <input name="text" aria-label="Search keys, values and headers" placeholder="Key or value" autocomplete="off" spellcheck=${false} />
      <button class="primary">Search</button>
      <button type="button" class="disclosure" aria-expanded=${open} onClick=${() => setOpen(!open)}>Filters</button>
    </div>
    ${!open && applied.length > 0 && html`<p class="applied">${applied.map((name) => badge(summaries[name](param(name)), 'info'))}</p>`}
    <div class="toolbar" hidden=${!open}>
      ${chooser('Partition', 'partition', [['', 'All'], ...Array.from({ length: partitions }, (_, n) => [`${n}`, `${n}`])])}
      ${select('Start from', from, Object.entries(starts), seek)}
      ${(from === 'offset' || from === 'time') && positionField(from, param('at'))}
      ${timeField('End before', 'until', param('until'))}
      ${field('Key is', { name: 'keyIs' })}
      ${field('Key contains', { name: 'key' })}
      ${field('Value contains', { name: 'value' })}
      ${field('Header contains', { name: 'header', placeholder: 'name=value' })}
      ${field('Value fields', { name: 'where', placeholder: 'status = paid and total > 20' })}
    </div>
    <div class="toolbar" hidden=${!open}>
      ${chooser('Read keys as', 'keyFormat', Object.entries(formatNames))}${chooser('Read values as', 'valueFormat', Object.entries(formatNames))}
      ${toggle('Ignore case', 'ignoreCase')}${toggle('Committed records only', 'committed')}
    </div>
  </form>`;
}
