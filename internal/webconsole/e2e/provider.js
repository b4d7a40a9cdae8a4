// An OpenID provider for the tests. The library does the protocol, with its defaults. This file adds the login page, and the faults.
import { generateKeyPairSync, randomUUID, sign } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import Provider from 'oidc-provider';

export const client = { client_id: 'quire', client_secret: 'the secret of the console' };

export const newKey = () => generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey;

/** @typedef {import('node:crypto').KeyObject} Key */

/** @param {string} token @param {object} claims replace those of the token @param {Key} key */
function reissue(token, claims, key) {
  const [header, payload] = token.split('.');
  const changed = JSON.stringify({ ...JSON.parse(Buffer.from(payload, 'base64url').toString()), ...claims });
  const signed = `${header}.${Buffer.from(changed).toString('base64url')}`;
  return `${signed}.${sign('sha256', Buffer.from(signed), key).toString('base64url')}`;
}

/** @param {Provider} provider @param {import('koa').Context} context */
async function serveLogin(provider, context) {
  const { session, params } = await provider.interactionDetails(context.req, context.res);
  const accountId = session?.accountId ?? context.URL.searchParams.get('name');
  if (!accountId) {
    context.body = '<form><input name="name" aria-label="Name"><button>Continue</button></form>';
    return;
  }
  const grant = new provider.Grant({ accountId, clientId: client.client_id });
  grant.addOIDCScope(String(params.scope));
  const result = accountId === 'stranger' ? { error: 'access_denied' } : { login: { accountId }, consent: { grantId: await grant.save() } };
  context.redirect(await provider.interactionResult(context.req, context.res, result));
}

export class TestProvider {
  /** All that it has issued. @type {string[]} */
  tokens = [];
  /** What to change in each ID token. @type {{claims?: object, key?: Key} | undefined} */
  fault;
  /** The groups of each account. @type {Record<string, string[]>} */
  groups = {};
  /** The accounts that no longer exist. @type {Set<string>} */
  removed = new Set();
  /** The lifetime of new ID and access tokens. */
  tokenSeconds = 3600;
  /** How many refresh tokens it has redeemed. */
  refreshes = 0;
  #server = createServer();

  /** @param {string} address @param {string[]} redirects */
  constructor(address, redirects) {
    this.url = `http://${address}`;
    this.redirects = redirects;
  }

  /** Each start has a new signing key. */
  async start() {
    const key = newKey();
    const provider = new Provider(this.url, {
      clients: [{ ...client, redirect_uris: this.redirects, grant_types: ['authorization_code', 'refresh_token'] }],
      jwks: { keys: [{ ...key.export({ format: 'jwk' }), kid: randomUUID() }] },
      cookies: { keys: [randomUUID()] },
      pkce: { required: () => true },
      claims: { email: ['email', 'email_verified'], profile: ['name'], groups: ['groups'] },
      features: { devInteractions: { enabled: false } },
      ttl: {
        AccessToken: () => this.tokenSeconds, IdToken: () => this.tokenSeconds,
        RefreshToken: 3600, Grant: 3600, Interaction: 3600, Session: 3600,
      },
      findAccount: (_, sub) => this.removed.has(sub) ? undefined : {
        accountId: sub, claims: () => ({ sub, email: `${sub}@example.com`, email_verified: true, groups: this.groups[sub] }),
      },
      renderError: (context, { error }) => { context.body = error; },
    });
    provider.use(async (context, next) => {
      if (context.path.startsWith('/interaction/')) return serveLogin(provider, context);
      await next();
      const body = /** @type {{id_token?: string, access_token: string, refresh_token?: string} | undefined} */ (context.body);
      if (!body?.id_token) return;
      if (this.fault) body.id_token = reissue(body.id_token, this.fault.claims ?? {}, this.fault.key ?? key);
      this.tokens.push(body.id_token, body.access_token, body.refresh_token ?? body.id_token);
      if (context.oidc.params?.grant_type === 'refresh_token') this.refreshes++;
    });
    this.#server = createServer(provider.callback()).listen(Number(new URL(this.url).port), '127.0.0.1');
    await once(this.#server, 'listening');
  }

  async stop() {
    this.#server.close().closeAllConnections();
    await once(this.#server, 'close');
  }
}
