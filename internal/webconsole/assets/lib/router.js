// A view's state is in its URL. The paths of topics and groups are the same in the pages and in the API.
import { useLayoutEffect, useState } from 'preact/hooks';

/** @typedef {Record<string, string | number | undefined>} Params */

/** Sets query parameters; empty ones are removed. @param {string} path @param {Params} params */
export function withParams(path, params) {
  const url = new URL(path, location.origin);
  for (const [name, value] of Object.entries(params)) {
    if (value === undefined || value === '') url.searchParams.delete(name);
    else url.searchParams.set(name, String(value));
  }
  return url.pathname + url.search;
}

/** @param {string} path */
export function navigate(path, replace = false) {
  history[replace ? 'replaceState' : 'pushState'](null, '', path);
  dispatchEvent(new PopStateEvent('popstate'));
}

/** @param {string} name */
export const param = (name) => new URLSearchParams(location.search).get(name) ?? '';

/** @param {Params} params */
export const here = (params) => withParams(location.href, params);

/** @param {Params} params */
export const setParams = (params) => navigate(here(params), true);

/** @param {string} topic */
export const topicPath = (topic) => `/topics/${encodeURIComponent(topic)}`;

/** @param {string} topic @param {number | string} partition */
export const partitionPath = (topic, partition) => `${topicPath(topic)}/partitions/${encodeURIComponent(partition)}`;

/** @param {string} topic @param {number | string} partition @param {number} offset */
export const recordPath = (topic, partition, offset) => withParams(topicPath(topic), { partition, from: 'offset', at: offset, record: `${partition}:${offset}` });

/** Ids that a path cannot hold go into the query. @param {string} id */
export const groupPath = (id, rest = '') => /^\.{0,2}$|\//.test(id) ? `/groups/-${rest}?id=${encodeURIComponent(id)}` : `/groups/${encodeURIComponent(id)}${rest}`;

/** A path cannot hold every subject. @param {string} name @param {number} [version] */
export const subjectPath = (name, version) => withParams('/schemas/subject', { name, version });

/** @param {MouseEvent} event */
function followLink(event) {
  const link = event.target instanceof Element && event.target.closest('a[href^="/"]');
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
  event.preventDefault();
  navigate(link.getAttribute('href') ?? '/');
}

/** Returns the segments of the path, and renders again when the URL changes. For the root component. */
export function useRoute() {
  const [, setUrl] = useState(location.href);
  useLayoutEffect(() => {
    addEventListener('popstate', () => setUrl(location.href));
    addEventListener('click', followLink);
  }, []);
  try {
    return location.pathname.split('/').filter(Boolean).map(decodeURIComponent);
  } catch {
    return [location.pathname];
  }
}
