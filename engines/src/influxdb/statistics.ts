import type { ServerAddress } from '@holdfast/domain';
import type { HttpAnswer, HttpSession } from '../kit/http.js';
import { WrongNodeState } from '../kit/node-errors.js';
import { callOf, rowsIn } from './session.js';

export interface Statistics {
  readonly version: string;
  /** In progress. NaN in version 2. */
  readonly requests: number;
  readonly pointsWritten: number;
  readonly pointsFailed: number;
  readonly heapBytes: number;
}

export const versionIn = ({ headers }: HttpAnswer): string => String(headers['x-influxdb-version']).replace(/^v/, '');

/** Its time grows with the number of shards. */
export const readStatistics = async (node: ServerAddress, session: HttpSession, timeoutMs?: number): Promise<Statistics> => {
  const version = versionIn(await session.call({ path: '/ping', timeoutMs }));
  if (version.startsWith('1.')) {
    const [http, runtime] = rowsIn(node, await session.call({ ...callOf("SHOW STATS FOR 'httpd'; SHOW STATS FOR 'runtime'"), timeoutMs }));
    const of = (name: string): number => Number({ ...http, ...runtime }[name]);
    return { version, requests: of('reqActive'), pointsWritten: of('pointsWrittenOK'), pointsFailed: of('pointsWrittenFail'), heapBytes: of('HeapAlloc') };
  }
  const { status, text } = await session.call({ path: '/metrics', timeoutMs });
  if (status !== 200) throw new WrongNodeState(node.name, `its server answered GET /metrics with status ${status}.`);
  const of = (name: string): number => Number(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, 'm').exec(text)?.[1]);
  const [pointsWritten, pointsFailed] = [of('storage_writer_ok_points_sum'), of('storage_writer_err_points_sum')];
  return { version, requests: NaN, pointsWritten, pointsFailed, heapBytes: of('go_memstats_heap_alloc_bytes') };
};
