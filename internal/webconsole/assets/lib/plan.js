// The one way to confirm a change that deletes or moves something. The node makes the plan, and the page only shows it.
import { h } from 'preact';
import { useState } from 'preact/hooks';
import { asApiError, request, useApi } from './api.js';
import { sentence } from './format.js';
import { checkTyped, DialogForm, opens, tick, typedField, useSettled } from './forms.js';
import { withParams } from './router.js';
import { html, loaded, notice } from './widgets.js';

/** @import { Resource } from './api.js' */
/** @import { Values } from './forms.js' */
/** @import { Content } from './widgets.js' */
/** @typedef {{method: string, path: string, body?: unknown}} Change */

/**
 * Loads the plan of a change once. From the moment that the change is another, it has no plan until that of the new one has come.
 * @template T @param {Change | null} change @returns {Resource<Api.Proposal<T>>}
 */
export function usePlan(change) {
  const asked = JSON.stringify(change);
  const settled = useSettled(asked);
  /** @type {Change | null} */
  const planned = JSON.parse(settled);
  /** @type {Resource<Api.Proposal<T>>} */
  const resource = useApi(planned && `/plan${planned.path}`, { method: planned?.method, body: planned?.body, every: 0 });
  return resource.current && settled === asked ? resource : { current: false };
}

/** @param {Api.Proposal<unknown>} plan */
const linesOf = ({ lines = [], obstacle }) => [
  lines.map(({ text, tone }) => tone ? notice(text, tone) : html`<p>${text}</p>`), obstacle && notice(sentence(obstacle), 'warn'),
];

/**
 * @template T
 * @typedef {object} PlanProps
 * @property {Change} change
 * @property {string} confirm the label of the button
 * @property {Content} [inputs] come before the plan
 * @property {(plan: Api.Proposal<T>, lines: Content) => Content} [show] adds the details to the plan's lines
 * @property {Api.Proposal<T>} [counted] a plan that a scan has returned. After a refusal, the scan must be repeated.
 * @property {[what: string, name: string]} [typed] what the user must type
 * @property {boolean} [danger] by default, whether the plan has a loss
 * @property {(values: Values) => Record<string, string | undefined>} [params] for the change, but not for its plan
 * @property {(result: any, plan: Api.Proposal<T>) => unknown} [done]
 * @property {boolean} [stays] as for DialogForm
 */

/**
 * A form that shows the plan of a change, and confirms the change with that plan's id. After a refusal it shows the new plan.
 * @template T @param {PlanProps<T> & {close: () => void}} props
 */
export function PlanForm({ change, confirm, inputs, show = (_, lines) => lines, counted, typed, danger, params, done, stays, close }) {
  /** @type {Resource<Api.Proposal<T>>} */
  const first = usePlan(counted ? null : change);
  const [refusal, setRefusal] = useState(/** @type {{of: string, plan: Api.Proposal<T>} | null} */ (null));
  const renewed = refusal?.of === JSON.stringify(change) ? refusal.plan : undefined;
  const plan = renewed ?? counted ?? first.data;
  const blocked = !plan || Boolean(plan.obstacle) || Boolean(counted && renewed);
  /** @param {Values} values */
  async function submit(values) {
    if (!plan) return;
    if (typed) checkTyped(values, typed[1]);
    const path = withParams(change.path, { ...params?.(values), plan: plan.id });
    const result = await request(change.method, path, plan.body ?? change.body).catch((thrown) => {
      const next = /** @type {Api.Proposal<T> | undefined} */ (asApiError(thrown).plan);
      if (next) setRefusal({ of: JSON.stringify(change), plan: next });
      throw thrown;
    });
    await done?.(result, plan);
  }
  const shown = counted && renewed
    ? notice('Close this dialog, and count again.', 'warn')
    : loaded(plan ? { data: plan, current: true } : first, (p) => show(p, linesOf(p)));
  // The tick keeps the second half of a double click from confirming a plan that nobody has seen.
  const read = renewed && !blocked && html`<div key=${renewed.id}>${tick('I have read the new plan', 'read', true)}</div>`;
  return h(DialogForm, {
    close, confirm, submit, blocked, stays, danger: danger ?? plan?.lines?.some((line) => line.tone === 'bad'),
    body: html`${inputs}<div class="stack preview">${shown}</div>${read}${typed && typedField(typed[0])}`,
  });
}

/** A button that opens a PlanForm. @template T @param {string} label @param {PlanProps<T> & {title: string}} props */
export const askWithPlan = (label, { title, ...props }, style = '', disabled = false) =>
  opens(label, title, (close) => planForm({ ...props, close }), style, disabled);

/** h(PlanForm), which keeps the type of the details. @template T @param {PlanProps<T> & {close: () => void}} props */
export const planForm = (props) => h(/** @type {typeof PlanForm<T>} */ (PlanForm), props);
