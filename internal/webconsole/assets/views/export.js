import { useEffect, useState } from 'preact/hooks';
import { asApiError, pause, request } from '../lib/api.js';
import { download, exportFormats } from '../lib/export.js';
import { plural, sentence } from '../lib/format.js';
import { menu } from '../lib/menu.js';
import { param, partitionPath, topicPath, withParams } from '../lib/router.js';
import { button, notice } from '../lib/widgets.js';

const recordsMax = 100_000;
const charactersMax = 100 << 20;
const stalledStepsMax = 20;

/**
 * Runs a search from its start, and downloads what it finds. Returns a note on the result.
 * @param {string} topic @param {string} path @param {string} extension @param {AbortSignal} signal @param {(records: number) => void} progress
 */
async function exportSearch(topic, path, extension, signal, progress) {
  const file = exportFormats[extension](topic);
  let [cursor, records, stalled, left, incomplete] = ['', 0, 0, true, ''];
  // Records that arrive meanwhile are not waited for. They may come before another partition's old ones, so each has its own end.
  /** @type {Api.Offsets} */
  const offsets = await request('GET', `${topicPath(topic)}/offsets`, undefined, signal);
  const ends = new Map(offsets.partitions.map((p) => [p.partition, p.latest]));
  const backward = (param('from') || 'newest') === 'newest';
  /** @param {string} position PARTITION:OFFSET */
  const unfinished = (position) => {
    const [partition, offset] = position.split(':').map(Number);
    return backward || offset < (ends.get(partition) ?? Infinity);
  };
  while (left && records < recordsMax && file.size() < charactersMax) {
    /** @type {Api.Search} */
    const step = await request('GET', withParams(path, { cursor, limit: 500, whole: 'true', ...file.params }), undefined, signal);
    for (const found of step.records.filter((r) => !r.marker)) {
      const own = withParams(`${partitionPath(topic, found.partition)}/records/${found.offset}`, { keyFormat: param('keyFormat'), valueFormat: param('valueFormat'), ...file.params });
      file.add(found.cut ? await request('GET', own, undefined, signal) : found);
      records++;
      if (file.size() >= charactersMax) break;
    }
    stalled = step.scanned > 0 ? 0 : stalled + 1;
    if (stalled > stalledStepsMax) throw new Error(`Nothing was exported: ${step.missing?.[0] ?? 'the search makes no progress'}`);
    [cursor, left] = [step.cursor, Boolean(step.missing) || step.remaining > 0 && step.cursor.split(',').some(unfinished)];
    incomplete ||= step.undecoded ? ` Records that could not be decoded are not in it, such as ${step.undecoded}.` : '';
    progress(records);
    if (step.missing) await pause(500);
  }
  // Whoever replays the file needs each key's records in the order of their offsets.
  download(file.lines(backward), `${topic}.${extension}`);
  const cut = left || file.size() >= charactersMax ? ' That is the limit of an export; quire consume has none.' : '';
  return `Exported ${plural(records, 'record')}.${cut}${incomplete}`;
}

/** Returns the control that starts or cancels an export, and a note on its state. @param {string} topic @param {string} path of the search */
export function useExport(topic, path) {
  const [extension, setExtension] = useState('');
  const [note, setNote] = useState({ text: '', tone: 'info' });
  useEffect(() => {
    const controller = new AbortController();
    /** @param {string} text @param {string} tone */
    const end = (text, tone) => {
      if (!controller.signal.aborted) setNote({ text, tone });
      if (!controller.signal.aborted) setExtension('');
    };
    if (extension) {
      exportSearch(topic, path, extension, controller.signal, (n) => setNote({ text: `Exporting: ${plural(n, 'record')} so far.`, tone: 'info' }))
        .then((text) => end(text, 'ok'), (thrown) => end(sentence(asApiError(thrown).message), 'bad'));
    }
    return () => controller.abort();
  }, [extension]);
  const cancel = () => {
    setExtension('');
    setNote({ text: '', tone: 'info' });
  };
  const formats = [button('Export JSON Lines', () => setExtension('jsonl')), button('Export CSV', () => setExtension('csv'))];
  return { control: extension ? button('Cancel the export', cancel) : menu('Export', formats), note: note.text && notice(note.text, note.tone) };
}
