import { h } from 'preact';
import { useEffect } from 'preact/hooks';
import { request } from '../lib/api.js';
import { field, Modal, useAction, withValues } from '../lib/forms.js';
import { heading, html } from '../lib/widgets.js';

/** Where the identity provider sends the browser back. */
const returnPage = '/signed-in';
/** Makes that page begin a login for another tab. */
const forOpener = '#again';
const wantedKey = 'page before sign-on';
const closeKey = 'close after sign-on';

export const isReturning = () => location.pathname === returnPage;

async function beginSignOn() {
  if (!isReturning()) sessionStorage.setItem(wantedKey, location.href);
  /** @type {{url: string}} */
  const { url } = await request('POST', '/session/oidc', {});
  location.assign(url);
}

function openWantedPage() {
  if (sessionStorage.getItem(closeKey)) {
    sessionStorage.removeItem(closeKey);
    close(); // a browser may refuse
  }
  location.replace(sessionStorage.getItem(wantedKey) ?? '/');
}

async function continueSignOn() {
  const [query, hash] = [location.search.slice(1), location.hash];
  history.replaceState(null, '', returnPage); // the code stays out of the history
  if (hash === forOpener && window.opener) {
    window.opener = null; // the provider's pages must not reach the other tab
    sessionStorage.setItem(closeKey, 'true');
    return beginSignOn();
  }
  /** A url means that the provider must be asked again. @type {{url?: string}} */
  const { url } = query ? await request('PUT', '/session/oidc', { query }) : {};
  if (url) location.replace(url);
  else openWantedPage();
}

/** @param {unknown} credentials */
async function sendPassword(credentials) {
  await request('POST', '/session', credentials);
  if (isReturning()) openWantedPage();
}

/** @param {Api.Session} session @param {() => void} signOn */
const logins = ({ singleSignOn, passwords }, signOn) => html`
  ${singleSignOn && html`<button type="button" class="primary" onClick=${signOn}>Use single sign-on</button>`}
  ${(passwords || !singleSignOn) && html`
    <p class="muted">${singleSignOn ? 'Or use' : 'Use'} your Kafka user. The console acts as that user, under its ACLs.</p>
    ${field('User', { name: 'user', required: true, autocomplete: 'username' })}
    ${field('Password', { name: 'password', type: 'password', required: true, autocomplete: 'current-password' })}
    <button class=${singleSignOn ? '' : 'primary'}>Sign in</button>`}`;

/** @param {{session: Api.Session}} props */
export function SignIn({ session }) {
  const { run, failure } = useAction();
  useEffect(() => { if (isReturning()) run(continueSignOn); }, []);
  return html`<form class="card stack sign-in" onSubmit=${withValues((values) => run(() => sendPassword(values)))}>
    ${heading('Sign in', [])}
    ${failure}
    ${logins(session, () => run(beginSignOn))}
  </form>`;
}

/**
 * Covers a page whose session has ended. Single sign-on runs in another tab, so the page keeps its forms.
 * @param {{session: Api.Session}} props
 */
export function SignInAgain({ session }) {
  const { run, failure } = useAction();
  return h(Modal, { title: 'Your session has ended', style: 'covering', close: () => location.reload() }, html`
    <form class="stack" onSubmit=${withValues((values) => run(() => sendPassword(values)))}>
      <p>Sign in again to continue where you were. What you have typed is kept.</p>
      ${failure}
      ${logins(session, () => open(returnPage + forOpener))}
    </form>`);
}
