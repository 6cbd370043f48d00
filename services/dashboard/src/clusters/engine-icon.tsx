import type { ReactNode } from 'react';

const CYLINDER = 'M5 6c0-4 14-4 14 0s-14 4-14 0v12c0 4 14 4 14 0V6M5 12c0 4 14 4 14 0';

/** Holdfast's own drawings of what each engine is known for; none is a maker's logo. The most widely used engines come first. */
const ICONS: Readonly<Record<string, readonly [colour: string, path: string]>> = {
  postgresql: ['indigo', CYLINDER],
  mysql: ['cyan', 'M4 5h16v14H4zM4 10h16M4 14.5h16M10 5v14'],
  mariadb: ['teal', 'M12 4l8 4-8 4-8-4zM4 12l8 4 8-4M4 16l8 4 8-4'],
  redis: ['red', 'M13 3L5 14h6l-1 7 9-11h-6z'],
  valkey: ['violet', 'M12 12a4 4 0 1 1-8 0 4 4 0 0 1 8 0h9v4M17 12v3'],
  kafka: ['pink', 'M3 5h4v4H3zM10 5h4v4h-4zM17 5h4v4h-4zM3 16h17M17 13l3 3-3 3'],
  opensearch: ['blue', 'M16 10a6 6 0 1 1-12 0 6 6 0 0 1 12 0M14.5 14.5L20 20'],
  cassandra: ['green', 'M12 3l8 4.5v9L12 21l-8-4.5v-9zM12 3v18M4 7.5l16 9M20 7.5l-16 9'],
  clickhouse: ['orange', 'M12 4a8 8 0 1 0 8 8h-8zM15 3a7 7 0 0 1 6 6h-6z'],
  timescaledb: ['yellow', 'M4 4v16h16M7 15l4-5 3 3 6-7'],
  influxdb: ['lime', 'M3 12h4l3-7 4 14 3-7h4'],
  'clickhouse-s3': ['orange', 'M4 7c0-4 16-4 16 0s-16 4-16 0l3 12c0 2 10 2 10 0l3-12'],
  columnstore: ['teal', 'M3 5h18M3 19h18M6 5v14M10 5v14M14 5v14M18 5v14'],
  keydb: ['orange', 'M4 7h12M4 12h16M4 17h12M14 4l3 3-3 3M14 14l3 3-3 3'],
  hydra: ['grape', 'M4 4h4v16H4zM10 9h4v11h-4zM16 6h4v14h-4z'],
};

/** An engine's place in lists. One without a drawing comes last. */
export const rankOf = (engine: string): number => [...Object.keys(ICONS), engine].indexOf(engine);

/** It stands beside the engine's name, so it has no label. */
export const EngineIcon = ({ engine, size = 28 }: { engine: string; size?: number }): ReactNode => {
  const [colour, path] = ICONS[engine] ?? ['gray', CYLINDER];
  return (
    <svg aria-hidden data-engine={engine} width={size} height={size} viewBox="-4 -4 32 32" style={{ flex: 'none', verticalAlign: 'middle' }}>
      <rect x={-4} y={-4} width={32} height={32} rx={7} fill={`var(--mantine-color-${colour}-light)`} />
      <path d={path} fill="none" stroke={`var(--mantine-color-${colour}-light-color)`} strokeWidth={1.8} strokeLinecap="round" strokeLinejoin="round" />
    </svg>
  );
};
