import { useApi } from '../lib/api.js';
import { topicPath, withParams } from '../lib/router.js';
import { card, code, html, muted } from '../lib/widgets.js';

/** @import { Resource } from '../lib/api.js' */

/** Shows why partitions have no leader, and nothing while all have one. @param {{topic: string, partition?: string}} props */
export function Elections({ topic, partition }) {
  /** @type {Resource<Api.Elections>} */
  const { data } = useApi(withParams(`${topicPath(topic)}/elections`, partition ? { partition } : {}), { every: 1000 });
  if (data?.unknown) {
    return card('Partitions without a leader', html`<p class="body">Their replicas’ logs are unknown: ${data.unknown}.</p>`);
  }
  const shown = data?.elections ?? [];
  const more = (data?.total ?? 0) - shown.length;
  return [
    ...shown.map((e) => card(`${topic}-${e.partition} has no leader`, html`
      <ul class="body">${e.explanation.map((line) => html`<li>${line}</li>`)}</ul>
      ${e.best >= 0 && html`<footer><p>To elect now, run ${code(`quire cluster elect ${topic}-${e.partition}`)}.</p></footer>`}`)),
    more > 0 && html`<p>${muted(`${more} more have no leader. Open one to see why.`)}</p>`,
  ];
}
