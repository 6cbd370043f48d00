import { ActionIcon, Alert, AppShell, Badge, Box, Burger, Button, Group, Menu, NavLink, Stack, Text, useComputedColorScheme, useMantineColorScheme, VisuallyHidden } from '@mantine/core';
import { useDisclosure, useMediaQuery } from '@mantine/hooks';
import { notifications } from '@mantine/notifications';
import { IconBook, IconCheck, IconLogout, IconMoon, IconPlugConnectedX, IconSelector, IconSun, IconUserCircle } from '@tabler/icons-react';
import { Link as RouterLink, Outlet, useLocation } from '@tanstack/react-router';
import type { ReactNode } from 'react';
import { answer, api } from '../api/client.js';
import { useConnection, useLive } from '../api/live.js';
import { OpenApprovals } from '../audit/open-approvals.js';
import { OperationDialogs } from '../operations/operation-controls.js';
import { useSession } from '../parts/controls.js';
import { useNow } from '../parts/format.js';
import { Link } from '../parts/page.js';
import type { PageRoute } from '../routes.js';
import { PaletteButton } from './shortcuts.js';
import { Logo, SignedIn, signOut } from './sign-in.js';

/** The header, the side bar and the banners around every page. */
export const Shell = ({ pages }: { pages: readonly PageRoute[] }): ReactNode => (
  <SignedIn>
    <OperationDialogs>
      <Frame pages={pages} />
    </OperationDialogs>
  </SignedIn>
);

const Frame = ({ pages }: { pages: readonly PageRoute[] }): ReactNode => {
  const [isOpen, { toggle, close }] = useDisclosure();
  const isWide = useMediaQuery('(min-width: 62em)', true, { getInitialValueInEffect: false });
  const { permissions } = useSession();
  const listed = pages.filter(({ navigation }) => navigation !== undefined && (navigation.permission === undefined || permissions.includes(navigation.permission)));
  return (
    <AppShell header={{ height: 56 }} navbar={{ width: 208, breakpoint: 'md', collapsed: { mobile: !isOpen } }} padding={{ base: 'sm', sm: 'lg' }} transitionDuration={0}>
      <a className="skip-link" href="#content" onClick={(event) => { event.preventDefault(); document.getElementById('content')?.focus(); }}>Skip to the content</a>
      <AppShell.Header>
        <Group h="100%" px="md" gap="xs" wrap="nowrap">
          <Burger opened={isOpen} onClick={toggle} hiddenFrom="md" size="sm" aria-label="Menu" aria-expanded={isOpen} />
          <Link to="/" c="inherit" underline="never" mr="auto"><Logo /></Link>
          <PaletteButton pages={listed} />
          <ColorSchemeButton />
          <Account />
        </Group>
      </AppShell.Header>
      <AppShell.Navbar p="xs" aria-label="Pages" inert={!isWide && !isOpen}>
        <Navigation pages={listed} close={close} />
      </AppShell.Navbar>
      <AppShell.Main id="content" tabIndex={-1}>
        <Stack maw={1280} mx="auto">
          <ConnectionBanner />
          <ExpiryBanner />
          <Outlet />
        </Stack>
      </AppShell.Main>
    </AppShell>
  );
};

const Navigation = ({ pages, close }: { pages: readonly PageRoute[]; close: () => void }): ReactNode => {
  const { pathname } = useLocation();
  const isAt = (path: string): boolean => (path === '/' ? /^\/(?:$|clusters|deploy)/.test(pathname) : pathname.startsWith(path));
  const sections = [...new Set(pages.map(({ navigation }) => navigation?.section))];
  return (
    <Stack h="100%" gap="md">
      <ProjectSwitch />
      {sections.map((section) => (
        <Stack key={section} gap={2}>
          <Text size="xs" fw={600} c="dimmed" px="sm" py={4}>{section}</Text>
          {pages.map(({ path, navigation }) => navigation !== undefined && navigation.section === section && (
            <NavLink key={path} component={RouterLink} to={path} label={navigation.label} leftSection={<navigation.icon size={18} />} rightSection={path === '/alerts' ? <FiringCount /> : path === '/approvals' && <OpenApprovals />} active={isAt(path)} onClick={close} bdrs="md" fw={500} />
          ))}
        </Stack>
      ))}
      <NavLink mt="auto" href="/docs" target="_blank" label="API reference" leftSection={<IconBook size={18} />} bdrs="md" c="dimmed" />
    </Stack>
  );
};

/** The number of alerts that nobody has acknowledged or muted; a question mark if it cannot be loaded. */
const FiringCount = (): ReactNode => {
  const { data, isError } = useLive({
    key: ['alerts', 'firing'],
    load: async ({ minPosition }) => (await answer(api.GET('/v1/alerts', { params: { query: { state: 'firing', limit: '1', minPosition } } }))).firing,
    follows: ({ stream }) => stream.startsWith('alerts-'),
  });
  if (!isError && !data) return null;
  return <Badge component="span" color={isError ? 'gray' : 'red'}>{isError ? '?' : data}<VisuallyHidden> firing</VisuallyHidden></Badge>;
};

/** Hidden from those who have only the default project. Switching loads the dashboard anew, so that nothing of the former project remains. */
const ProjectSwitch = (): ReactNode => {
  const { project } = useSession();
  const { data: { items = [] } = {}, refetch } = useLive({ key: ['projects'], load: () => answer(api.GET('/v1/projects')) });
  const switchTo = (name: string): void =>
    void answer(api.PUT('/v1/session', { body: { project: name } })).then(() => location.assign('/'), (error: Error) => notifications.show({ color: 'red', title: 'The project was not changed', message: error.message }));
  if (project === 'default' && items.length < 2) return null;
  return (
    <Menu width="target" onOpen={() => void refetch()}>
      <Menu.Target>
        <Button variant="default" justify="space-between" flex="none" rightSection={<IconSelector size={16} />} aria-label={`Project ${project}`}>{project}</Button>
      </Menu.Target>
      <Menu.Dropdown mah="70dvh" style={{ overflowY: 'auto' }}>
        <Menu.Label>Projects</Menu.Label>
        {items.map(({ name }) => <Menu.Item key={name} aria-current={name === project} rightSection={name === project && <IconCheck size={16} />} onClick={() => switchTo(name)}>{name}</Menu.Item>)}
      </Menu.Dropdown>
    </Menu>
  );
};

const ColorSchemeButton = (): ReactNode => {
  const { setColorScheme } = useMantineColorScheme();
  const other = useComputedColorScheme() === 'dark' ? 'light' : 'dark';
  return (
    <ActionIcon variant="subtle" color="gray" size="lg" aria-label={`Switch to the ${other} theme`} onClick={() => setColorScheme(other)}>
      {other === 'dark' ? <IconMoon size={18} /> : <IconSun size={18} />}
    </ActionIcon>
  );
};

const Account = (): ReactNode => {
  const { actor, role, project } = useSession();
  const name = actor.replace(/^[a-z-]+:(?:.*\/)?/, '');
  const leave = (): void => void signOut().catch((error: Error) => notifications.show({ color: 'red', title: 'You are still signed in', message: error.message }));
  return (
    <Menu>
      <Menu.Target>
        <Button variant="subtle" color="gray" px={6} flex="none" aria-label={`Account of ${name}`}>
          <IconUserCircle size={20} />
          <Box component="span" visibleFrom="sm" ml={8}>{name}</Box>
        </Button>
      </Menu.Target>
      <Menu.Dropdown miw={200}>
        <Menu.Label>{role ?? 'token'} in the project {project}</Menu.Label>
        <Menu.Item leftSection={<IconLogout size={16} />} onClick={leave}>Sign out</Menu.Item>
      </Menu.Dropdown>
    </Menu>
  );
};

const ConnectionBanner = (): ReactNode => {
  const connection = useConnection();
  const others = useSession().urls?.filter((url) => url !== location.origin) ?? [];
  if (connection.word !== 'lost') return null;
  return (
    <Alert color="orange" icon={<IconPlugConnectedX />} py="xs">
      <b>Not live since {new Date(connection.since).toLocaleTimeString('en-GB')}.</b> What you see may be out of date. Reconnecting <span aria-hidden>({connection.attempts})</span>
      {others.length > 0 && (
        <Group gap="xs">
          If this server is lost, sign in at another:
          {others.map((url) => <a key={url} href={`${url}${location.pathname}`} style={{ color: 'inherit' }}>{new URL(url).host}</a>)}
        </Group>
      )}
    </Alert>
  );
};

const EXPIRY_WARNING_MS = 2 * 60_000;

const ExpiryBanner = (): ReactNode => {
  const { expiresAt } = useSession();
  const now = useNow();
  if (expiresAt === undefined || Date.parse(expiresAt) - now > EXPIRY_WARNING_MS) return null;
  return <Alert color="yellow" py="xs">Your session ends at {new Date(expiresAt).toLocaleTimeString('en-GB')}. You can then sign in again on this page.</Alert>;
};
