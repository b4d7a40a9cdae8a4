// What the pages say about a topic that a mirror keeps read-only.
import { badge, code, html, notice, withCommands } from '../lib/widgets.js';

/** @param {Api.Mirror} m */
function toneOf(m) {
  if (m.stopped) return 'bad';
  return m.finding || m.state === 'promoting' || m.state === 'opening' ? 'warn' : 'info';
}

const labels = { mirroring: 'mirrored', promoting: 'being promoted', opening: 'being opened', moved: 'moved' };

/** @param {Api.Mirror} m */
export const mirrorBadge = (m) => badge(m.stopped ? 'mirror stopped' : labels[m.state], toneOf(m));

/** Another cluster decides the partitions and the first offsets of a copy. @param {Api.TopicSummary} topic */
export const isCopy = ({ mirror }) => mirror !== undefined && mirror.state !== 'moved';

/** @param {Api.Mirror} m */
function explanation({ state, cluster, stopped }) {
  if (state === 'moved') return html`This topic has moved to cluster ${code(cluster)}, and is read-only here.`;
  const next = state === 'mirroring'
    ? !stopped && html`${code('quire mirror status')} shows its lag, and ${code('quire mirror promote')} opens it for producers.`
    : 'Its promotion or failover is not complete. If that command is not running, run it again.';
  return html`This topic is a read-only copy from cluster ${code(cluster)}. ${next}`;
}

/** @param {Api.Mirror} m */
export const mirrorNotice = (m) => notice([
  explanation(m),
  m.finding && html`<br /><b>${m.stopped ? 'The mirror has stopped:' : 'The mirror reports:'}</b> ${withCommands(m.finding)}`,
  m.fix && html`<br /><b>Fix:</b> ${withCommands(m.fix)}`,
], toneOf(m));
