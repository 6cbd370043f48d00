// The versions of the programs on a member of a highly available control plane.
import { createHash } from 'node:crypto';

export interface GoModule {
  readonly name: string;
  readonly path: string;
  readonly version: string;
  /** As in go.sum. It covers the module's own go.sum, and so its dependencies. */
  readonly sum: string;
  /** The package of each program, relative to the module. */
  readonly programs: Readonly<Record<string, string>>;
}

/** Any Go since 1.21 downloads and verifies it. */
export const GO_TOOLCHAIN = 'go1.27.3';

/** Temporal and etcd must each be upgraded by one minor version at a time. */
export const TEMPORAL_SERVER: GoModule = {
  name: 'temporal',
  path: 'go.temporal.io/server',
  version: 'v1.32.4',
  sum: 'h1:/1Q4q//t/BFK7JNplu6JTv8aX6gZuLO5R1AbFPDW8oc=',
  programs: { 'temporal-server': '/cmd/server', 'temporal-sql-tool': '/cmd/tools/sql' },
};

export const GO_MODULES: readonly GoModule[] = [
  { name: 'etcd', path: 'go.etcd.io/etcd/server/v3', version: 'v3.6.17', sum: 'h1:GjEARlvI9ZRwJb3sg2/BoYR7rAMxH0vFx18EcaZYujE=', programs: { etcd: '' } },
  TEMPORAL_SERVER,
  {
    name: 'temporal-ui',
    path: 'github.com/temporalio/ui-server/v2',
    version: 'v2.61.0',
    sum: 'h1:RauN4r+8u3Mcum5Juai8wj2PxKefoduWJgGD6cEQ1Os=',
    programs: { 'temporal-ui-server': '/cmd/server' },
  },
];

/** The store's server, and Python with the libraries that Patroni needs. */
export const CONDA_PACKAGES: readonly string[] = [
  ...['postgresql>=18.6,<19', 'python=3.14', 'pip', 'setuptools'],
  ...['psycopg2=2.9', 'psutil=7', 'pyyaml=6', 'urllib3=2', 'dnspython=2', 'python-dateutil=2', 'click=8', 'prettytable=3'],
];

/** From their makers. */
export const PYTHON_REQUIREMENTS: readonly string[] = [
  'patroni==4.1.6 --hash=sha256:7b07f9eb19b66dfb25dab6a2d3951919ce19b313d66db997611c815c0443a343',
  'python-etcd==0.4.5 --hash=sha256:f1b5ebb825a3e8190494f5ce1509fde9069f2754838ed90402a8c11e1f52b8cb',
  'ydiff==1.4.2 --hash=sha256:369be623dcde7954d98973fb9db1780d64f0353982bf3ac85818f3d62ff452b0',
];

/** The programs that are taken from each of the distribution's packages. */
export const APT_PROGRAMS: Readonly<Record<string, readonly string[]>> = { haproxy: ['usr/sbin/haproxy'], age: ['usr/bin/age', 'usr/bin/age-keygen'] };

/** Raise it to give members the newest builds of the packages that have no exact version above. */
const REVISION = 1;

const pins = JSON.stringify([REVISION, GO_TOOLCHAIN, GO_MODULES, CONDA_PACKAGES, PYTHON_REQUIREMENTS, APT_PROGRAMS]);

export const MEMBER_PROGRAMS_PARENT = '/opt/holdfastcp';

/** Where the programs must be on a member: some contain this path. Other pins get another folder, so an upgrade changes no running program. */
export const MEMBER_PROGRAMS = `${MEMBER_PROGRAMS_PARENT}/programs-${createHash('sha256').update(pins).digest('hex').slice(0, 12)}`;
