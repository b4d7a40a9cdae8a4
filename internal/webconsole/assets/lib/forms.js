import { h } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { asApiError, refresh } from './api.js';
import { localTime, sentence } from './format.js';
import { param, setParams } from './router.js';
import { askBeforeBack, askBeforeUnload, mayDiscard } from './unsent.js';
import { button, html, notice } from './widgets.js';

/** @import { Content } from './widgets.js' */
/** @typedef {Record<string, string>} Values */

/** @param {(value: string) => void} use @returns {(event: Event) => void} */
export const withValue = (use) => (event) => use(/** @type {HTMLInputElement} */ (event.currentTarget).value);

/** @param {HTMLFormElement} form */
export const valuesOf = (form) => /** @type {Values} */ (Object.fromEntries(new FormData(form)));

/** @param {(values: Values) => unknown} use @returns {(event: Event) => void} */
export const withValues = (use) => (event) => {
  event.preventDefault();
  use(valuesOf(/** @type {HTMLFormElement} */ (event.currentTarget)));
};

/** @param {string} label @param {Record<string, unknown>} attributes */
export const field = (label, attributes, tag = 'input') => html`
  <label class="field"><span>${label}</span><${tag} autocomplete="off" spellcheck=${false} ...${attributes} /></label>`;

/** @param {string} label @param {string} value @param {string[][]} options as [value, text] @param {(value: string) => void} set */
export const select = (label, value, options, set) => html`
  <label class="field"><span>${label}</span>
    <select value=${value} onChange=${withValue(set)}>${options.map(([option, text]) => html`<option value=${option}>${text}</option>`)}</select>
  </label>`;

/** A select whose value is read when its form is submitted. @param {string} label @param {string} name @param {string[]} options */
export const choice = (label, name, options) => html`
  <label class="field"><span>${label}</span><select name=${name}>${options.map((option) => html`<option>${option}</option>`)}</select></label>`;

/** A checkbox whose value is read when its form is submitted. @param {string} label @param {string} name */
export const tick = (label, name, required = false) => html`<label class="check"><input type="checkbox" name=${name} required=${required} />${label}</label>`;

/** @param {string} label @param {boolean} checked @param {(checked: boolean) => void} set */
export const checkbox = (label, checked, set) => html`<label class="check"><input type="checkbox" checked=${checked} onChange=${() => set(!checked)} />${label}</label>`;

/** @param {string} label */
export const searchField = (label) => field(label, { type: 'search', value: param('search'), onInput: withValue((search) => setParams({ search, skip: '' })) });

/** A field for a local time. @param {string} label @param {string} name @param {string} initial in ms, or empty */
export const timeField = (label, name, initial, required = false) =>
  field(label, { key: label, name, type: 'datetime-local', step: 'any', required, defaultValue: initial && localTime(Number(initial)) });

/** The field "at", for an offset or a local time. @param {string} kind @param {string} initial an offset, or ms */
export const positionField = (kind, initial) => kind === 'time'
  ? timeField('Time', 'at', initial, true)
  : field('Offset', { key: kind, name: 'at', type: 'number', min: 0, required: true, defaultValue: initial });

/** @param {string} kind @param {Values} values */
export const positionOf = (kind, { at }) => kind === 'time' ? new Date(at).getTime() : at;

/** Splits name=value, and keeps all spaces. @param {string} line */
export function pair(line) {
  const at = line.indexOf('=');
  if (at < 0) throw new Error(`Expected name=value, got “${line}”.`);
  return [line.slice(0, at), line.slice(at + 1)];
}

/** Reads lines of settings as name=value, without the spaces around either. @param {string} text */
export const pairs = (text) => text.split(/\r?\n/).filter((line) => line.trim()).map((line) => pair(line).map((part) => part.trim()));

/** Runs a change, one at a time, and keeps its failure for display. */
export function useAction() {
  const [{ busy, error }, setState] = useState({ busy: false, error: '' });
  /** @param {() => Promise<unknown>} action */
  async function run(action) {
    if (busy) return;
    setState({ busy: true, error: '' });
    try {
      await action();
      setState({ busy: false, error: '' });
      refresh();
    } catch (thrown) {
      setState({ busy: false, error: asApiError(thrown).message });
    }
  }
  return { run, busy, failure: error && notice(sentence(error), 'bad') };
}

/**
 * Once something is typed in it, only its own buttons close it without a question.
 * @param {{title: string, close: () => void, style?: string, children?: Content}} props
 */
export function Modal({ title, close, style, children }) {
  const ref = useRef(/** @type {HTMLDialogElement | null} */ (null));
  useLayoutEffect(() => {
    const dialog = ref.current;
    dialog?.showModal();
    dialog?.querySelector('input')?.focus();
    return () => dialog?.close(); // returns the focus to the opener
  }, []);
  const [typed, setTyped] = useState(false);
  useLayoutEffect(() => {
    if (!typed) return undefined;
    const controller = new AbortController();
    askBeforeUnload(() => true, controller.signal);
    askBeforeBack(controller.signal);
    return () => controller.abort();
  }, [typed]);
  /** A dialog can be inside another. @param {Event} event @param {string} selector */
  const isOwn = ({ target }, selector = '*') => target instanceof Element && target.matches(selector) && target.closest('dialog') === ref.current;
  /** @param {Event} event */
  const onInput = (event) => isOwn(event, 'textarea, input:not([type=checkbox], [name=typed])') && setTyped(true);
  /** The browser lets a page refuse only the first of two cancel events, so this takes the key itself. @param {KeyboardEvent} event */
  function onKeyDown(event) {
    if (!typed || event.key !== 'Escape' || event.isComposing || !isOwn(event)) return;
    event.preventDefault();
    if (mayDiscard()) close();
  }
  return html`<dialog ref=${ref} class=${style} aria-label=${title} closedby=${typed ? 'none' : 'closerequest'} onCancel=${close} onInput=${onInput} onKeyDown=${onKeyDown}>
    <header><h2>${title}</h2><button type="button" class="quiet" aria-label="Close" onClick=${close}>×</button></header>
    ${children}
  </dialog>`;
}

/** @typedef {{confirm: string, danger?: boolean, body: Content, submit: (values: Values) => Promise<unknown>}} Answer */

/**
 * The form of a dialog. While it is blocked, it cannot be confirmed. If it stays, a success does not close it.
 * @param {Answer & {close: () => void, blocked?: boolean, stays?: boolean}} props
 */
export function DialogForm({ confirm, danger, body, submit, close, blocked, stays }) {
  const { run, busy, failure } = useAction();
  return html`<form class="stack" onSubmit=${withValues((values) => run(() => submit(values).then(() => stays || close())))}>
    ${body}${failure}
    <div class="actions end">${button('Cancel', close)}<button class=${danger ? 'destroy' : 'primary'} disabled=${blocked} aria-disabled=${busy}>${confirm}</button></div>
  </form>`;
}

/** @param {{label: string, title: string, style: string, disabled: boolean, content: (close: () => void) => Content}} props */
function DialogButton({ label, title, style, disabled, content }) {
  const [open, setOpen] = useState(false);
  const close = () => setOpen(false);
  return html`${button(label, () => setOpen(true), style, disabled)}${open && h(Modal, { title, close }, content(close))}`;
}

/** A button that opens a dialog. @param {string} label @param {string} title @param {(close: () => void) => Content} content */
export const opens = (label, title, content, style = '', disabled = false) => h(DialogButton, { key: label, label, title, style, disabled, content });

/** A button that opens a form, and acts only when that is confirmed. @param {string} label @param {Answer & {title: string}} question */
export const ask = (label, { title, ...answer }, style = '', disabled = false) => opens(label, title, (close) => h(DialogForm, { ...answer, close }), style, disabled);

/** The field "typed", by which the user confirms what cannot be undone. @param {string} what */
export const typedField = (what) => field(`Type the ${what} to confirm`, { name: 'typed', required: true });

/** @param {Values} values @param {string} name */
export function checkTyped({ typed }, name) {
  if (typed.trim() !== name) throw new Error(`That does not match: type ${name}.`);
}

/** Returns a value once it has stopped changing, so that a preview is not loaded for each key press. @template T @param {T} value */
export function useSettled(value) {
  const [settled, setSettled] = useState(value);
  useLayoutEffect(() => {
    const timer = setTimeout(setSettled, 200, value);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}

/** @param {{text: () => string}} props */
function CopyButton({ text }) {
  const [label, setLabel] = useState('Copy');
  async function copy() {
    try {
      await navigator.clipboard.writeText(text());
      setLabel('Copied');
    } catch {
      setLabel(isSecureContext ? 'The browser refuses to copy' : 'Copying needs HTTPS');
    }
  }
  return html`<button type="button" class="quiet" aria-live="polite" onClick=${copy} onBlur=${() => setLabel('Copy')}>${label}</button>`;
}

/** @param {() => string} text */
export const copyButton = (text) => h(CopyButton, { text });
