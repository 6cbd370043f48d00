import type { RestoreJob } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { inResumedWorkspace, runJobFor, withinRoom, WORKSPACE, WORKSPACE_DATA } from './backup-workspace.js';
import { once } from './resumable.js';

/** Names the backup. It is inside the data, so that both appear at once. */
const RESTORED = 'restored-from';

export interface DataReplacement {
  /** The server's folder, in the machine's data directory. */
  readonly data: string;
  /** Prepares WORKSPACE_DATA while the server still runs. */
  readonly fill: (job: RestoreJob) => Promise<void>;
  readonly stop: () => Promise<void>;
}

/** Gives a new node's server the data of a backup, and leaves it stopped. Does nothing if it has that data already. */
export const replaceDataOnce = (job: RestoreJob, { data, fill, stop }: DataReplacement): Promise<void> =>
  inResumedWorkspace(job, async (resumed) => {
    const [{ machine }, { objects, dataBytes }] = [job.node, job.chain[0]];
    if ((await readIfThere(machine, `${data}/${RESTORED}`)) === JSON.stringify(objects)) return;
    await withinRoom(resumed, { diskBytes: dataBytes }, fill);
    await once('mark', () => machine.writeFile(`${WORKSPACE_DATA}/${RESTORED}`, JSON.stringify(objects)));
    await stop();
    const move = `sync -f ${WORKSPACE_DATA} && chmod 700 ${WORKSPACE_DATA} && { [ ! -e "$1" ] || mv -T "$1" ${WORKSPACE}/replaced; } &&
mv -T ${WORKSPACE_DATA} "$1" && sync -d .`;
    await runJobFor(resumed, 'move', ['sh', '-c', move, 'sh', data]);
  });
