// Keeps what the user has typed from being lost by a key or a gesture that was not meant for it.

export const mayDiscard = () => confirm('Discard what you have typed?');

/** Makes the browser ask before it reloads or leaves the console. @param {() => boolean} hasText @param {AbortSignal} [signal] ends that */
export function askBeforeUnload(hasText, signal) {
  addEventListener('beforeunload', (event) => hasText() && event.preventDefault(), { signal });
}

/** Asks before the browser goes back or forward to another page of the console. @param {AbortSignal} signal ends that */
export function askBeforeBack(signal) {
  window.navigation?.addEventListener('navigate', (event) => {
    if (event.navigationType === 'traverse' && event.cancelable && !mayDiscard()) event.preventDefault();
  }, { signal });
}
