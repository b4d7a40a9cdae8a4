import { useEffect, useState } from 'preact/hooks';

const pollMs = 2000;
const timeoutMs = 30_000;

/** The message of a request that got no response. */
export const nodeDown = 'This node does not answer. It may have stopped.';

export class ApiError extends Error {
  /** @param {number} status 0 without a response @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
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
export async function request(method, path, body, signal) {
  let response, result;
  try {
    response = await fetch(`/api/v1${path}`, {
      method, body: JSON.stringify(body), headers: { 'Content-Type': 'application/json' },
      signal: AbortSignal.any([AbortSignal.timeout(timeoutMs), ...(signal ? [signal] : [])]),
    });
    result = await response.json();
  } catch {
    throw new ApiError(response?.ok === false ? response.status : 0, response?.ok === false ? `The request failed with HTTP status ${response.status}.` : nodeDown);
  }
  if (response.status === 401 && !path.startsWith('/session')) dispatchEvent(new Event('quire:signed-out'));
  if (!response.ok) throw new ApiError(response.status, result.error);
  return result;
}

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
 * @param {{every?: number, body?: unknown, version?: unknown}} [options] every: 0 loads once per path and version; a body is POSTed
 * @returns {Resource<T>}
 */
export function useApi(path, { every = pollMs, body, version } = {}) {
  const key = JSON.stringify([path, body, version]);
  const [state, setState] = useState(/** @type {{data?: T, error?: ApiError, key?: string}} */ ({}));
  const [changes, setChanges] = useState(0);
  useEffect(() => {
    if (path === null) return setState({});
    const controller = new AbortController();
    const { signal } = controller;
    if (every) addEventListener('quire:changed', () => setChanges((n) => n + 1), { signal });
    (async () => {
      let signedOut;
      do {
        signedOut = false;
        try {
          const data = await request(body ? 'POST' : 'GET', path, body, signal);
          if (!signal.aborted) setState({ data, key });
        } catch (thrown) {
          const error = asApiError(thrown);
          signedOut = error.status === 401 && path !== '/session';
          if (!signal.aborted && !signedOut) {
            setState((old) => ({ error, key, data: error.transient && old.key === key ? old.data : undefined }));
          }
          if (error.status === 403) return; // each denial is audited
        }
        await pause(signedOut ? pollMs : every);
      } while ((every || signedOut) && !signal.aborted);
    })();
    return () => controller.abort();
  }, [key, changes]);
  return { ...state, current: state.key === key };
}
