import { useEffect } from 'preact/hooks';
import { request } from '../lib/api.js';
import { field, useAction, withValues } from '../lib/forms.js';
import { heading, html } from '../lib/widgets.js';

/** Where the identity provider sends the browser back. */
const returnPage = '/signed-in';
const wantedKey = 'page before sign-on';

export const isReturning = () => location.pathname === returnPage;

async function beginSignOn() {
  if (!isReturning()) sessionStorage.setItem(wantedKey, location.href);
  /** @type {{url: string}} */
  const { url } = await request('POST', '/session/oidc', {});
  location.assign(url);
}

const openWantedPage = () => location.replace(sessionStorage.getItem(wantedKey) ?? '/');

async function finishSignOn() {
  const query = location.search.slice(1);
  history.replaceState(null, '', returnPage); // the code stays out of the history
  if (query) await request('PUT', '/session/oidc', { query });
  openWantedPage();
}

/** @param {unknown} credentials */
async function sendPassword(credentials) {
  await request('POST', '/session', credentials);
  if (isReturning()) openWantedPage();
}

/** @param {{session: Api.Session}} props */
export function SignIn({ session: { singleSignOn, passwords } }) {
  const { run, failure } = useAction();
  useEffect(() => { if (isReturning()) run(finishSignOn); }, []);
  return html`<form class="card stack sign-in" onSubmit=${withValues((values) => run(() => sendPassword(values)))}>
    ${heading('Sign in', [])}
    ${failure}
    ${singleSignOn && html`<button type="button" class="primary" onClick=${() => run(beginSignOn)}>Use single sign-on</button>`}
    ${(passwords || !singleSignOn) && html`
      <p class="muted">${singleSignOn ? 'Or use' : 'Use'} your Kafka user. The console acts as that user, under its ACLs.</p>
      ${field('User', { name: 'user', required: true, autocomplete: 'username' })}
      ${field('Password', { name: 'password', type: 'password', required: true, autocomplete: 'current-password' })}
      <button class=${singleSignOn ? '' : 'primary'}>Sign in</button>`}
  </form>`;
}
