import { h, render } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { access, may } from './lib/access.js';
import { nodeDown, refresh, request, useApi } from './lib/api.js';
import { navigate, param, useRoute } from './lib/router.js';
import { button, empty, heading, html, link, loaded, notice } from './lib/widgets.js';
import { Broker, Brokers } from './views/brokers.js';
import { Clients } from './views/clients.js';
import { Group } from './views/group.js';
import { Groups } from './views/groups.js';
import { Overview } from './views/overview.js';
import { Partition } from './views/partition.js';
import { Schema } from './views/schema.js';
import { Security } from './views/security.js';
import { isReturning, SignIn, SignInAgain } from './views/signin.js';
import { Subject, Subjects } from './views/subjects.js';
import { Topic } from './views/topic.js';
import { Topics } from './views/topics.js';

const sections = [
  { slug: '', name: 'Overview', offered: () => may('Describe'), icon: 'M3 12h4l3-8 4 16 3-8h4' },
  { slug: 'topics', name: 'Topics', icon: 'M12 3 3 8l9 5 9-5zM3 12.5l9 5 9-5M3 17l9 5 9-5' },
  { slug: 'groups', name: 'Groups', icon: 'M9 11a4 4 0 1 0 0-8 4 4 0 0 0 0 8M2 21a7 6 0 0 1 14 0M17 4a4 4 0 0 1 0 7M19 15a6 6 0 0 1 3 6' },
  { slug: 'clients', name: 'Clients', offered: () => may('Describe'), icon: 'M4 5h16v11H4zM9 20h6M12 16v4' },
  { slug: 'schemas', name: 'Schemas', icon: 'M9 4C5 4 8 12 4 12c4 0 1 8 5 8M15 4c4 0 1 8 5 8-4 0-1 8-5 8' },
  { slug: 'brokers', name: 'Brokers', offered: () => may('Describe'), icon: 'M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01' },
  { slug: 'security', name: 'Security', offered: () => may('Describe') || may('DescribeConfigs'), icon: 'M12 3 4 6v6c0 5 4 8 8 9 4-1 8-4 8-9V6z' },
];

/** The key of a view drops its state when its subject changes. @param {string[]} route */
function viewOf([section, name, tab = '', partition, partitionTab = '']) {
  if (!section) return h(Overview, { key: 'overview' });
  if (section === 'topics' && !name) return h(Topics, { key: section });
  if (section === 'topics' && partition) return h(Partition, { key: `${name}/${partition}`, topic: name, partition, tab: partitionTab });
  if (section === 'topics' && tab === 'schema') return h(Schema, { key: `${name} schema`, topic: name });
  if (section === 'topics') return h(Topic, { key: name, name, tab });
  if (section === 'clients') return h(Clients, { key: section });
  if (section === 'schemas' && !name) return h(Subjects, { key: section });
  if (section === 'schemas' && name === 'subject') return h(Subject, { key: `subject ${param('name')}`, name: param('name') });
  if (section === 'brokers') return name ? h(Broker, { key: `broker ${name}`, id: name, tab }) : h(Brokers, { key: section });
  if (section === 'security') return h(Security, { key: section, tab: name ?? '' });
  if (section === 'groups' && !name) return h(Groups, { key: section });
  const id = new URLSearchParams(location.search).get('id') ?? name;
  if (section === 'groups') return h(Group, { key: id, id, tab });
  return h('div', {}, heading('Not found', []), empty('There is no such page.'));
}

function ThemeButton() {
  const themes = ['system', 'dark', 'light'];
  const [theme, setTheme] = useState(localStorage.getItem('theme') ?? 'system');
  useLayoutEffect(() => {
    document.documentElement.dataset.theme = theme;
    localStorage.setItem('theme', theme);
  }, [theme]);
  return button(`Theme: ${theme}`, () => setTheme(themes[(themes.indexOf(theme) + 1) % themes.length]));
}

/** @param {Api.Session} session */
const groupsOf = ({ groups }) => groups && `Groups: ${groups.join(', ')}`;

/** @param {string} current @param {Api.Session | undefined} session */
const sidebar = (current, session) => html`<header class="sidebar">
  <a class="skip" href="#main">Skip to content</a>
  <a class="brand" href="/"><img src="/assets/icon.svg" alt="" width="28" height="28" />Quire</a>
  <nav aria-label="Sections">${sections.filter(({ offered }) => offered?.() ?? true).map(({ slug, name, icon }) => html`
    <a href="/${slug}" aria-current=${slug === current ? 'page' : undefined}><svg viewBox="0 0 24 24" aria-hidden="true"><path d=${icon} /></svg>${name}</a>`)}
  </nav>
  <div class="account">
    ${session && html`<span title=${groupsOf(session)}>Node ${session.node}${session.user && ` · ${session.user}`}</span>`}
    ${session?.user && button('Sign out', () => request('DELETE', '/session').then(() => location.reload(), refresh))}
    <${ThemeButton} />
  </div>
</header>`;

/** @param {string} url */
const isLoopback = (url) => /^https?:\/\/(localhost|127\.[\d.]+|\[::1\])(:|$)/.test(url);

/** A console on the loopback address of another machine cannot be reached. @param {string} url */
const leadsElsewhere = (url) => /^https?:/.test(url) && url !== location.origin && (!isLoopback(url) || isLoopback(location.origin));

/** Says that this node does not answer, and links to the consoles that it knew of. @param {number} node @param {Api.Broker[]} brokers */
function downBanner(node, brokers) {
  const others = brokers.flatMap(({ id, usage }) => id !== node && usage?.console && leadsElsewhere(usage.console) ? [{ id, url: usage.console }] : []);
  const links = others.map(({ id, url }, i) => [i > 0 ? ' or ' : ' Try the console of ', link(url + location.pathname + location.search, `node ${id}`)]);
  return html`<div class="banner">${notice([nodeDown, ' This page shows its last data and keeps trying.', links, others.length > 0 && '.'], 'bad')}</div>`;
}

function App() {
  const route = useRoute();
  const [refusals, setRefusals] = useState(0);
  /** @type {import('./lib/api.js').Resource<Api.Session>} */
  const session = useApi('/session', { version: refusals });
  useEffect(() => addEventListener('quire:signed-out', () => setRefusals((n) => n + 1)), []);
  const signedIn = session.data && (!session.data.login || session.data.user);
  // The page of a session that has ended stays open, until another user signs in.
  const pageUser = useRef('');
  if (signedIn) pageUser.current = session.data?.user ?? '';
  const lapsed = !signedIn && pageUser.current !== '';
  /** @type {import('./lib/api.js').Resource<Api.Permissions>} */
  const permissions = useApi(signedIn || lapsed ? '/permissions' : null, { every: 5000, version: pageUser.current });
  Object.assign(access, { session: session.data, permissions: permissions.current ? permissions.data : undefined });
  /** @type {import('./lib/api.js').Resource<Api.Cluster>} */
  const cluster = useApi(permissions.current && may('Describe') ? '/cluster' : null, { every: 60_000 });
  const down = session.data && session.error?.status === 0;
  const startsAtTopics = route.length === 0 && !may('Describe');
  useLayoutEffect(() => { if (startsAtTopics) navigate('/topics', true); });
  const view = viewOf(route);
  const shown = useRef(view.key);
  useLayoutEffect(() => {
    if (shown.current === view.key) return;
    shown.current = view.key;
    document.querySelector('main')?.focus();
    scrollTo(0, 0);
  });
  return html`${sidebar(route[0] ?? '', session.data)}
    <main id="main" tabindex="-1" class=${down ? 'stale' : ''}>
      ${down && session.data && downBanner(session.data.node, cluster.data?.brokers ?? [])}
      ${!session.data && session.error && heading('Console unavailable', [])}
      ${loaded(session, (data) => (!signedIn && !lapsed) || isReturning()
        ? h(SignIn, { session: data })
        : loaded({ data: permissions.current && !startsAtTopics ? view : undefined, current: true }, () => view))}
    </main>
    ${lapsed && session.data && !isReturning() && h(SignInAgain, { session: session.data })}`;
}

render(h(App, {}), document.body);
