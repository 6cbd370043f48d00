import '@mantine/core/styles.css';
import '@mantine/notifications/styles.css';
import './shell/styles.css';
import { createTheme, MantineProvider, type CSSVariablesResolver } from '@mantine/core';
import { Notifications } from '@mantine/notifications';
import { QueryClientProvider } from '@tanstack/react-query';
import { createRootRoute, createRoute, createRouter, lazyRouteComponent, RouterProvider } from '@tanstack/react-router';
import type { ReactNode } from 'react';
import { createRoot } from 'react-dom/client';
import { queryClient } from './api/live.js';
import { Empty, Link, Problem } from './parts/page.js';
import { CLUSTER_TABS, PAGES, type Screen } from './routes.js';
import { Shell } from './shell/shell.js';

const CLOSE = { closeButtonProps: { 'aria-label': 'Close' } };

const theme = createTheme({
  primaryColor: 'indigo',
  primaryShade: { light: 8, dark: 8 },
  autoContrast: true,
  luminanceThreshold: 0.18,
  defaultRadius: 'md',
  respectReducedMotion: true,
  fontFamily: 'Inter, system-ui, -apple-system, "Segoe UI", Roboto, sans-serif',
  cursorType: 'pointer',
  colors: {
    dark: ['#dfe2e8', '#b4bac6', '#8d95a5', '#69717f', '#3d434f', '#30353f', '#262a33', '#1c1f26', '#14161b', '#0e1013'],
    red: ['#fff5f5', '#ffe3e3', '#ffc9c9', '#ffa8a8', '#ff8787', '#ff6b6b', '#fa5252', '#f03e3e', '#c92a2a', '#b02525'],
  },
  headings: { fontWeight: '650', sizes: { h1: { fontSize: '1.5rem' }, h2: { fontSize: '1rem' }, h3: { fontSize: '0.875rem' } } },
  components: {
    Text: { defaultProps: { size: 'sm' } },
    InputWrapper: { styles: { label: { fontWeight: 500, marginBottom: 2 } } },
    Anchor: { defaultProps: { inherit: true } },
    Badge: { defaultProps: { variant: 'light', radius: 'sm', tt: 'none', fw: 600, fz: 'xs', miw: 'max-content' } },
    Tooltip: { defaultProps: { multiline: true, maw: 300, withArrow: true, events: { hover: true, focus: true, touch: true } } },
    Menu: { defaultProps: { position: 'bottom-end', shadow: 'md', withInitialFocusPlaceholder: false } },
    Modal: { defaultProps: CLOSE, styles: { title: { fontWeight: 650, fontSize: '1.125rem' } } },
    Drawer: { defaultProps: CLOSE },
    Notification: { defaultProps: CLOSE },
  },
});

/** Mantine's own text colours do not reach the contrast of WCAG AA. */
const READABLE = { green: '#1e6b2d', yellow: '#7a4a00', orange: '#9a3b00', red: '#b02525', blue: '#1759a5', indigo: '#2b3fa8', gray: '#495057' };
const variables: CSSVariablesResolver = ({ colors }) => ({
  variables: {},
  light: {
    ...{ '--mantine-color-dimmed': '#565e6a', '--mantine-color-placeholder': '#666e7a', '--mantine-color-error': READABLE.red },
    ...Object.fromEntries(Object.entries(READABLE).flatMap(([name, value]) => ['light-color', 'outline', 'text'].map((use) => [`--mantine-color-${name}-${use}`, value]))),
  },
  dark: {
    ...{ '--mantine-color-dimmed': colors.dark[1], '--mantine-color-placeholder': colors.dark[1], '--mantine-color-error': colors.red[4] },
    ...{ '--mantine-color-anchor': colors.indigo[3], '--mantine-color-gray-light': colors.dark[5] },
    ...{ '--mantine-color-yellow-light': '#3a2f17', '--mantine-color-orange-light': '#422a18', '--mantine-color-red-light': '#461f23' },
  },
});

const NotFound = (): ReactNode => <Empty title="There is no such page." action={<Link to="/">Go to the clusters</Link>} />;

const componentOf = ({ load }: Pick<Screen, 'load'>) => lazyRouteComponent(async () => ({ default: await load() }));
const root = createRootRoute({ component: () => <Shell pages={PAGES} /> });
const frame: Pick<Screen, 'load'> = {
  load: async () => {
    const { ClusterFrame } = await import('./clusters/cluster-frame.js');
    return () => <ClusterFrame tabs={CLUSTER_TABS} />;
  },
};
const cluster = createRoute({ getParentRoute: () => root, path: '/clusters/$cluster', component: componentOf(frame) });
const router = createRouter({
  routeTree: root.addChildren([
    ...PAGES.map((page) => createRoute({ getParentRoute: () => root, path: page.path, component: componentOf(page) })),
    cluster.addChildren(CLUSTER_TABS.map((tab) => createRoute({ getParentRoute: () => cluster, path: tab.path, component: componentOf(tab) }))),
  ]),
  // Every value in the search string is a text.
  parseSearch: (text) => Object.fromEntries(new URLSearchParams(text)),
  stringifySearch: (values: Record<string, string | undefined>) => {
    const text = String(new URLSearchParams(Object.entries(values).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]]))));
    return text === '' ? '' : `?${text}`;
  },
  defaultPreload: 'intent',
  scrollRestoration: true,
  defaultNotFoundComponent: NotFound,
  defaultErrorComponent: ({ error }) => <Problem error={error} retry={() => location.reload()} />,
});

createRoot(document.getElementById('root') ?? document.body).render(
  <MantineProvider theme={theme} cssVariablesResolver={variables} defaultColorScheme="auto">
    <QueryClientProvider client={queryClient}>
      <Notifications limit={3} />
      <RouterProvider router={router} />
    </QueryClientProvider>
  </MantineProvider>,
);
