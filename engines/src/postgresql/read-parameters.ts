import type { ParameterReading } from '@holdfast/domain';
import type { Session } from './sql.js';

/** Holdfast's sessions override some parameters, for which only the files tell the server's value. Users' values are in postgresql.auto.conf. */
const SETTINGS = `
  with files as (select lower(name) as name, setting, seqno, sourcefile ~ 'postgresql\\.auto\\.conf$' as is_users from pg_file_settings)
  select lower(name) as name, short_desc as description, coalesce(boot_val, '') as "builtIn", unit,
    case when source not in ('session', 'client', 'user', 'database', 'database user') then current_setting(name) end as running,
    (select setting from files f where f.name = lower(s.name) and is_users order by seqno desc limit 1) as users,
    (select setting from files f where f.name = lower(s.name) and not is_users order by seqno desc limit 1) as holdfasts, pending_restart as "isPending"
  from pg_settings s`;

type Row = Record<'name' | 'description' | 'builtIn', string> & Record<'unit' | 'running' | 'users' | 'holdfasts', string | null> & { isPending: boolean };

export const readParameters = async (session: Session): Promise<ParameterReading[]> =>
  (await session.query<Row>(SETTINGS)).map(({ name, description, builtIn, unit, running, users, holdfasts, isPending }) => {
    const afterReset = holdfasts ?? withUnit(builtIn, unit);
    const value = running ?? users ?? afterReset;
    // The server derives some defaults, such as that of wal_buffers.
    return { name, description, value, default: users === null && !isPending ? value : afterReset };
  });

/** Each in multiples of the smallest, largest first. */
const SCALES: readonly Readonly<Record<string, number>>[] = [
  { GB: 1024 ** 3, MB: 1024 ** 2, kB: 1024, B: 1 },
  { d: 86_400_000, h: 3_600_000, min: 60_000, s: 1000, ms: 1 },
];

/** Writes a number of units such as `8kB` in the largest unit that divides it, as SHOW does. */
const withUnit = (amount: string, unit: string | null): string => {
  const [, times, base = ''] = /^(\d*)(\w+)$/.exec(unit ?? '') ?? [];
  const scale = SCALES.find((each) => base in each);
  if (scale === undefined || Number(amount) <= 0) return amount;
  const smallest = Number(amount) * Number(times || 1) * Number(scale[base]);
  const [name, size] = Object.entries(scale).find(([, each]) => smallest % each === 0) ?? [base, Number(scale[base])];
  return `${smallest / size}${name}`;
};
