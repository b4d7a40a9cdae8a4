import { useApi } from '../lib/api.js';
import { count, duration, unknown } from '../lib/format.js';
import { searchField } from '../lib/forms.js';
import { groupPath, param, withParams } from '../lib/router.js';
import { badge, gaps, heading, html, link, loaded, pager, pageSize, pageStart, table } from '../lib/widgets.js';

/** @import { Resource } from '../lib/api.js' */
/** @import { Content } from '../lib/widgets.js' */

const topicsShown = 3;

/** @param {Api.GroupRow} group */
export const stateBadge = ({ state }) => badge(state, { Stable: 'ok', Empty: '', Dead: '' }[state] ?? 'warn');

/** @param {Api.GroupSummary | undefined} g */
export const stuckBadge = (g) => Boolean(g?.stuckPartitions) && badge('Stuck', 'bad');

/** @param {Api.GroupSummary} g */
export function totalLag(g) {
  if (g.lagComplete) return count(g.lagRecords);
  if (g.lagRecords > 0) return `at least ${count(g.lagRecords)}`;
  return g.uncommittedPartitions > 0 ? 'no commits' : 'unknown';
}

/** Retention and its findings go by the timestamp, so a record that was old when it arrived gets both ages. @param {number} waited @param {number} age */
export const waitAndAge = (waited, age) => [duration(waited * 1000),
  age - waited >= 60 && html`<small>${duration(age * 1000)} by timestamp</small>`];

/** @param {Api.GroupSummary} g */
export const lagInTime = (g) => g.lagComplete || g.lagRecords > 0 ? waitAndAge(g.waitSeconds || g.lagSeconds, g.lagSeconds) : unknown;

export function Groups() {
  /** @type {Resource<Api.Groups>} */
  const list = useApi(withParams('/groups', { search: param('search'), sort: param('sort'), reverse: param('reverse'), offset: pageStart(), limit: pageSize }));
  /** @type {Resource<Api.Gaps & {groups: Api.GroupSummary[]}>} */
  const summaries = useApi(list.data?.groups.length ? `/group-summaries?${new URLSearchParams(list.data.groups.map((g) => ['id', g.id]))}` : null);
  /** @param {(summary: Api.GroupSummary) => Content} show @returns {(row: Api.GroupRow) => Content} */
  const summary = (show) => ({ id }) => summaries.data?.groups.filter((g) => g.id === id).map(show)[0] ?? unknown;
  return html`${heading('Groups', [])}
    <section class="card"><div class="toolbar">${searchField('Search groups')}</div>
      ${!list.error && !list.data?.missing && gaps(summaries.error ? [summaries.error.message] : summaries.data?.missing)}
      ${loaded(list, ({ groups, total }) => [table('Groups', groups, [
    ['Group', (g) => link(groupPath(g.id), g.id || '(empty id)'), 'name', 'id'], ['Lag in records', summary(totalLag), 'num', 'lagRecords'],
    ['Lag in time', summary(lagInTime), 'num', 'waitSeconds'],
    ['State', (g) => [stateBadge(g), stuckBadge(summaries.data?.groups.find(({ id }) => id === g.id))], '', 'state'],
    ['Type', (g) => g.type, '', 'type'],
    ['Members', summary((g) => count(g.memberCount)), 'num', 'memberCount'],
    ['Topics', summary(({ topics }) => topics.slice(0, topicsShown).join(', ') + (topics.length > topicsShown ? ` and ${topics.length - topicsShown} more` : ''))],
  ], { key: (g) => g.id, none: list.data?.missing ? 'The groups are unknown.' : param('search') ? 'No group matches.' : 'No groups yet. One appears when a consumer joins or commits an offset.' }), pager(total)])}
    </section>`;
}
