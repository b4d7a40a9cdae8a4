import { useEffect, useState } from 'preact/hooks';
import { sentence } from './format.js';

export const pollMs = 2000;
const timeoutMs = 30_000;

/** The message of a request that got no response. */
export const nodeDown = 'This node does not answer. It may have stopped.';

export class ApiError extends Error {
  /**
   * @param {number} status 0 without a response @param {string} message
   * @param {boolean} unanswered the request may have been carried out, but its result has not come back
   * @param {unknown} [plan] the new plan of a change that the confirmed one does not cover
   */
  constructor(status, message, unanswered = false, plan = undefined) {
    super(message);
    this.status = status;
    this.unanswered = unanswered;
    this.plan = plan;
  }

  /** Whether the same request may succeed later. */
  get transient() {
    return this.status === 0 || this.status === 429 || this.status >= 500;
  }
}

/** @param {unknown} error */
export const asApiError = (error) => error instanceof ApiError ? error : new ApiError(400, error instanceof Error ? error.message : String(error));

/**
 * @template T
 * @param {string} method @param {string} path @param {unknown} [body] @param {AbortSignal} [signal]
 * @returns {Promise<T>}
 */
async function send(method, path, body, signal) {
  let response, result;
  try {
    response = await fetch(`/api/v1${path}`, {
      method, body: JSON.stringify(body), headers: { 'Content-Type': 'application/json' },
      signal: AbortSignal.any([AbortSignal.timeout(timeoutMs), ...(signal ? [signal] : [])]),
    });
    result = await response.json();
  } catch {
    if (response?.ok !== false) throw new ApiError(0, nodeDown, true);
    throw new ApiError(response.status, `The request failed with HTTP status ${response.status}.`, response.status >= 500); // of a proxy
  }
  if (response.status === 401 && !path.startsWith('/session')) dispatchEvent(new Event('quire:signed-out'));
  if (!response.ok) throw new ApiError(response.status, result.error, result.unanswered, result.plan);
  return result;
}

/**
 * Sends a change. If its result does not come back, the error says that it may have happened.
 * @template T
 * @param {string} doubt says so @param {string} method @param {string} path @param {unknown} [body] @param {AbortSignal} [signal]
 * @returns {Promise<T>}
 */
export const requestChange = (doubt, method, path, body, signal) => send(method, path, body, signal).catch((error) => {
  if (!error.unanswered) throw error;
  throw new ApiError(error.status, `${doubt}, so check before you try again. ${sentence(error.message)}`, true);
});

/** Sends a POST that changes nothing. @template T @param {string} path @param {unknown} body @param {AbortSignal} [signal] @returns {Promise<T>} */
export const query = (path, body, signal) => send('POST', path, body, signal);

/**
 * Sends a request. Unless it is a GET or concerns the session, it counts as a change.
 * @template T
 * @param {string} method @param {string} path @param {unknown} [body] @param {AbortSignal} [signal]
 * @returns {Promise<T>}
 */
export const request = (method, path, body, signal) => method === 'GET' || path.startsWith('/session')
  ? send(method, path, body, signal)
  : requestChange('The change may have been made', method, path, body, signal);

/** Makes every polled resource load again now. */
export const refresh = () => dispatchEvent(new Event('quire:changed'));

/** Waits, and goes on waiting while the tab is hidden. @param {number} ms */
export async function pause(ms) {
  await new Promise((resolve) => setTimeout(resolve, ms));
  if (document.hidden) await new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }));
}

/**
 * @template T
 * @typedef {{data?: T, error?: ApiError, current: boolean}} Resource current is false while data is of an earlier request.
 */

/**
 * Loads a route and polls it. The last data stays while another path loads, during a transient failure, and until a new login.
 * @template T
 * @param {string | null} path null loads nothing
 * @param {{every?: number, body?: unknown, version?: unknown, method?: string}} [options]
 * every: 0 ends with the first lasting answer for a path and version; a body is POSTed
 * @returns {Resource<T>}
 */
export function useApi(path, { every = pollMs, body, version, method = body ? 'POST' : 'GET' } = {}) {
  const key = JSON.stringify([path, body, version]);
  const [state, setState] = useState(/** @type {{data?: T, error?: ApiError, key?: string}} */ ({}));
  const [changes, setChanges] = useState(0);
  useEffect(() => {
    if (path === null) return setState({});
    const controller = new AbortController();
    const { signal } = controller;
    if (every) addEventListener('quire:changed', () => setChanges((n) => n + 1), { signal });
    (async () => {
      let again;
      do {
        again = false;
        try {
          const data = await send(method, path, body, signal);
          if (!signal.aborted) setState({ data, key });
        } catch (thrown) {
          const error = asApiError(thrown);
          const signedOut = error.status === 401 && path !== '/session';
          again = signedOut || error.transient;
          if (!signal.aborted && !signedOut) {
            setState((old) => ({ error, key, data: error.transient && old.key === key ? old.data : undefined }));
          }
          if (error.status === 403) return; // each denial is audited
        }
        await pause(again ? pollMs : every);
      } while ((every || again) && !signal.aborted);
    })();
    return () => controller.abort();
  }, [key, changes]);
  return { ...state, current: state.key === key };
}
