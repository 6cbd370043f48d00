// Settings of the operating system for Holdfast's services. They stand beside the units, so that running services get them without a restart.
import { REMOVE_STALE_PID_FILES } from '../../machine-files/index.js';
import { unitName } from './unit-name.js';

const UNITS = '/etc/systemd/system';
export const PID_FILES_PATH = '/usr/local/lib/holdfast/remove-stale-pid-files.sh';

/** Ubuntu restarts every service whose library was upgraded, without a switchover. With this, it only lists Holdfast's. */
const NEEDRESTART = `# Written by Holdfast, which restarts its servers one at a time.
$nrconf{override_rc}{qr(^holdfast-)} = 0;
`;

/** A failure does not keep the service from starting, since the server checks its pid file too. */
const dropIn = (service: string, files: readonly string[]): string =>
  `[Service]\nExecStartPre=-/bin/sh ${PID_FILES_PATH} ${files.join(' ')}\n${stopping(service)}`;

/** See `ServiceSpec`. systemd also runs it when the server has ended already. */
const stopping = (service: string): string => `ExecStop=-/bin/sh -c '[ -z "$$MAINPID" ] || [ ! -f stop-${service}.sh ] || exec sh stop-${service}.sh'\n`;

/** The path and text of each file. `remove_system_settings` in scripts/removal.sh removes them. */
export const systemSettings = (pidFiles: ReadonlyMap<string, readonly string[]>): (readonly [string, string])[] => [
  // By default systemd stops a whole service when the kernel kills one of its processes for memory, even a child that only writes a snapshot.
  [`${UNITS}/holdfast-.service.d/memory.conf`, '[Service]\nOOMPolicy=continue\n'],
  // Only the hard limit is higher than the units'. ClickHouse and Java raise their own to it.
  [`${UNITS}/holdfast-.service.d/files.conf`, '[Service]\nLimitNOFILE=65536:524288\n'],
  ['/etc/needrestart/conf.d/holdfast.conf', NEEDRESTART],
  [PID_FILES_PATH, REMOVE_STALE_PID_FILES],
  ...[...pidFiles].map(([service, files]) => [`${UNITS}/${unitName(service)}.d/pid-files.conf`, dropIn(service, files)] as const),
];
