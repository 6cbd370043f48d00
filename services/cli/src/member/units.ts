// The systemd units of a member.
import { join } from 'node:path';
import { MEMBER, MEMBER_MAIN, MEMBER_PROGRAMS, MEMBER_UNITS } from '@holdfast/infra/member';
import type { Program } from '../stack/upgrade.js';
import { GATEWAY_FILE, UI_SOCKET } from './gateway-settings.js';
import { ETCD_FILE, PATRONI_FILE } from './store-settings.js';
import { UI_ENVIRONMENT, UI_PORT } from './temporal-settings.js';

export const UI_UNITS = { socket: 'holdfastcp-ui.socket', proxy: 'holdfastcp-ui.service', server: 'holdfastcp-ui-server.service' } as const;

export const DEFAULT_WATCHDOG = '/dev/watchdog';
export const PYTHON = `${MEMBER_PROGRAMS}/bin/python`;

/** A busy database on the same server must not starve the parts that keep the leader's key. */
const PREFERRED = ['Nice=-10', 'CPUWeight=1000', 'OOMScoreAdjust=-900'];
const service = (description: string, unit: readonly string[], own: readonly string[]): string =>
  [
    ...['[Unit]', `Description=Holdfast member: ${description}`, ...unit, ''],
    ...['[Service]', 'Type=exec', `User=${MEMBER.account}`, `WorkingDirectory=${MEMBER.state}`, 'UMask=0077', 'NoNewPrivileges=yes', ...own, ''],
  ].join('\n');

const lasting = (description: string, after: readonly string[], own: readonly string[]): string =>
  service(
    description,
    ['Wants=network-online.target', `After=${['network-online.target', ...after].join(' ')}`, 'StartLimitIntervalSec=0'],
    ['Restart=always', 'RestartSec=1', 'LimitNOFILE=65536', 'OOMPolicy=continue', ...own, '', '[Install]', 'WantedBy=multi-user.target'],
  );

const watchdogLines = (watchdog: string): readonly string[] => {
  // Nothing else would stop a server whose Patroni has died.
  if (watchdog === 'none') return ['KillMode=mixed'];
  return [
    ...(watchdog === DEFAULT_WATCHDOG ? [`ExecStartPre=-+/bin/sh -c '[ -e ${watchdog} ] || { modprobe softdog && udevadm settle; }'`] : []),
    // A member without its watchdog still counts in the quorum, and Patroni does not let it lead.
    `ExecStartPre=-+/bin/chown ${MEMBER.account} ${watchdog}`,
    // A restarted Patroni adopts the running server before the watchdog expires.
    'KillMode=process',
  ];
};

export const mainCommand = ({ node, repository }: Program): readonly string[] => [
  node,
  '--disable-warning=ExperimentalWarning',
  '--max-semi-space-size=1',
  join(repository, MEMBER_MAIN),
];

/** The text of each unit, by its name. At shutdown they stop in reverse order, so a leader hands over while its etcd still runs. */
export const unitsOf = (program: Program, watchdog: string): Readonly<Record<string, string>> => ({
  [MEMBER_UNITS.etcd]: lasting('etcd', [], [`ExecStart=${MEMBER_PROGRAMS}/bin/etcd --config-file ${ETCD_FILE}`, ...PREFERRED, 'IOSchedulingPriority=0']),
  [MEMBER_UNITS.store]: lasting(
    'the store, under Patroni',
    [MEMBER_UNITS.etcd],
    [
      ...watchdogLines(watchdog),
      `ExecStart=${PYTHON} -I -m patroni ${PATRONI_FILE}`,
      "ExecReload=/bin/sh -c 'kill -HUP $MAINPID'",
      'Environment=MALLOC_ARENA_MAX=1',
      ...PREFERRED,
    ],
  ),
  [MEMBER_UNITS.gateway]: lasting('the gateway', [], [`ExecStart=${MEMBER_PROGRAMS}/bin/haproxy -db -f ${GATEWAY_FILE}`, 'SuccessExitStatus=143']),
  [MEMBER_UNITS.services]: lasting(
    'Temporal, API, worker and projector, while the store leads',
    [MEMBER_UNITS.store, MEMBER_UNITS.gateway],
    // When the main process exits, all others are killed at once.
    [`ExecStart=${mainCommand(program).join(' ')} follow`, 'KillMode=mixed', 'AmbientCapabilities=CAP_NET_BIND_SERVICE', 'TasksMax=infinity', 'CPUWeight=400'],
  ),
  // The UI takes memory only while somebody uses it; see systemd-socket-proxyd(8).
  [UI_UNITS.socket]: [
    ...['[Socket]', `ListenStream=${UI_SOCKET}`, `SocketUser=${MEMBER.account}`, 'SocketMode=0600', 'RemoveOnStop=yes', ''],
    ...['[Install]', 'WantedBy=sockets.target', ''],
  ].join('\n'),
  [UI_UNITS.proxy]: service(
    "connections to Temporal's UI",
    [`BindsTo=${UI_UNITS.server} ${UI_UNITS.socket}`, `After=${UI_UNITS.server} ${UI_UNITS.socket}`],
    [`ExecStart=/lib/systemd/systemd-socket-proxyd --exit-idle-time=10min 127.0.0.1:${UI_PORT}`],
  ),
  [UI_UNITS.server]: service(
    "Temporal's UI",
    ['StopWhenUnneeded=yes', `PartOf=${UI_UNITS.socket}`],
    [
      `ExecStart=${MEMBER_PROGRAMS}/bin/temporal-ui-server --root ${MEMBER.settings} --config . --env ${UI_ENVIRONMENT} start`,
      `ExecStartPost=/bin/bash -c 'until : < /dev/tcp/127.0.0.1/${UI_PORT}; do sleep 0.1; done 2> /dev/null'`,
    ],
  ),
});
