import { Autocomplete, Combobox } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { useState, type ReactNode } from 'react';
import { answer, api, type Cluster } from '../api/client.js';
import { useLive } from '../api/live.js';
import { useSession } from '../parts/controls.js';
import { Name } from './server-text.js';

/** The name of the application's user, and of its database. */
export const APPLICATION = 'app';
const ALWAYS = { users: [APPLICATION, 'admin'], databases: [APPLICATION] };
const SUGGESTIONS_MAX = 25;
const TYPING_MS = 300;

export interface Login {
  readonly user: string;
  readonly database: string;
}

export const passwordPermissionOf = (user: string): string => (user === APPLICATION ? 'credentials.read' : 'credentials.administrator');

interface Props {
  readonly cluster: Cluster;
  readonly login: Login;
  readonly hasDatabases?: boolean;
  readonly onChange: (login: Login) => void;
}

/** Fields for a user and a database. */
export const LoginFields = ({ cluster, login, hasDatabases = true, onChange }: Props): ReactNode => (
  <>
    <NameField cluster={cluster} of="users" label="User" name={login.user} onChange={(user) => onChange({ ...login, user })} />
    {hasDatabases && (
      <NameField cluster={cluster} of="databases" label="Database" name={login.database} onChange={(database) => onChange({ ...login, database })} />
    )}
  </>
);

interface FieldProps {
  readonly cluster: Cluster;
  readonly of: keyof typeof ALWAYS;
  readonly label: string;
  readonly name: string;
  readonly onChange: (name: string) => void;
}

/**
 * Takes any name, and suggests those of the server. Where that cannot be asked, it suggests only the names that every cluster has.
 * A typed name counts after Enter or on leaving the field, so that no half of one is sent.
 */
const NameField = ({ cluster, of, label, name, onChange }: FieldProps): ReactNode => {
  const [typed, setTyped] = useState<string>();
  const [wasOpened, setOpened] = useState(false);
  const [search] = useDebouncedValue(typed ?? '', TYPING_MS);
  const params = { path: { cluster: cluster.id }, query: { search, limit: String(SUGGESTIONS_MAX) } };
  const { data } = useLive<{ items: { name: string; isProtected: boolean }[] }>({
    key: ['names', of, cluster.id, search],
    load: ({ signal }) => answer(api.GET(`/v1/clusters/{cluster}/${of}`, { params, signal })),
    enabled: useSession().permissions.includes('database.read') && wasOpened,
    keepPrevious: true,
    isVolatile: true,
  });
  const names = [...ALWAYS[of], ...(data?.items ?? []).flatMap((each) => (each.isProtected ? [] : each.name))];
  const take = (chosen = typed): void => {
    setTyped(undefined);
    if (chosen && chosen !== name) onChange(chosen);
  };
  return (
    <Autocomplete
      label={label}
      maxLength={128}
      value={typed ?? name}
      data={[...new Set(names)].filter((each) => each.toLowerCase().includes((typed ?? '').toLowerCase()))}
      filter={({ options }) => options}
      renderOption={({ option }) => <Name>{option.value}</Name>}
      rightSection={<Combobox.Chevron />}
      rightSectionPointerEvents="none"
      openOnFocus={false}
      onDropdownOpen={() => setOpened(true)}
      onChange={setTyped}
      onOptionSubmit={take}
      onBlur={() => take()}
      onKeyDown={({ key, currentTarget }) => key === 'Enter' && currentTarget.getAttribute('aria-activedescendant') === null && take()}
    />
  );
};
