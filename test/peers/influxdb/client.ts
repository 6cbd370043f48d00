import { InfluxDB } from 'influx';
import type { PeersSubject } from '../peers-client.js';

const HOUR_MS = 3_600_000;

export const SUBJECT: PeersSubject = {
  engine: 'influxdb',
  version: '1',
  mode: 'single',
  parameter: { name: 'max-select-series', value: '5000' },
  encrypts: true,

  async connect({ seeds, user, password, database, authority }) {
    const hosts = seeds.map((seed) => ({ ...seed, ...(authority !== undefined && { protocol: 'https' as const, options: { ca: authority } }) }));
    const influx = new InfluxDB({ hosts, username: user, password, database });
    await influx.getMeasurements();
    // A point replaces an earlier one with the same time.
    const write = (measurement: string, id: number) =>
      influx.writePoints([{ measurement, fields: { id }, timestamp: new Date(Date.UTC(2020, 0) + id * HOUR_MS) }]);
    return {
      // A measurement exists only while it has a point.
      create: (name) => write(name, 0),
      drop: (measurement) => influx.dropSeries({ measurement }),
      write,
      async read(name) {
        const rows = await influx.query<{ id: number }>(`SELECT id FROM "${name}"`);
        if (rows.length === 0) throw new Error(`There is no measurement ${name}.`);
        return rows.map(({ id }) => id).filter((id) => id !== 0);
      },
      close: () => Promise.resolve(),
    };
  },
};
