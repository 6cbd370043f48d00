import type { PasswordLogin, TunedSettings } from '@holdfast/domain';
import { mysqlBytesOf } from '../spec/variables.js';
import { PORTS } from './layout.js';

const DB_ROOT = '/var/lib/columnstore/data1';
export const METADATA = `${DB_ROOT}/systemFiles/dbrm`;

type Section = Readonly<Record<string, string | number>>;

export interface EngineConfigSource {
  /** The values of all `START_SETTINGS`. */
  readonly settings: TunedSettings;
  readonly temporary: string;
  readonly join: PasswordLogin;
  /** Files with which joins encrypt their connection to a MariaDB that requires it. */
  readonly tls: { readonly authority: string; readonly identity: string } | undefined;
}

/** Returns the Columnstore.xml of a single node. */
export const renderEngineConfig = (source: EngineConfigSource): string => {
  const element = ([name, value]: readonly [string, string | number]): string =>
    `    <${name}>${String(value).replaceAll('&', '&amp;').replaceAll('<', '&lt;')}</${name}>\n`;
  const sections = Object.entries({ ...PROCESSES, ...storage(source), ...queries(source) }).map(
    ([name, section]) => `  <${name}>\n${Object.entries(section).map(element).join('')}  </${name}>\n`,
  );
  return `<Columnstore Version="V1.0.0">\n  <!-- Written by Holdfast. -->\n${sections.join('')}</Columnstore>\n`;
};

const at = (port: number): Section => ({ IPAddr: '127.0.0.1', Port: port });

const PROCESSES: Readonly<Record<string, Section>> = {
  ExeMgr1: { ...at(PORTS.executor), Module: 'pm1' },
  pm1_WriteEngineServer: at(PORTS.writeEngine),
  DDLProc: at(PORTS.ddl),
  DMLProc: at(PORTS.dml),
  PMS1: at(PORTS.primitives),
  DBRM_Controller: { ...at(PORTS.controller), NumWorkers: 1 },
  DBRM_Worker1: { ...at(PORTS.worker), Module: 'pm1' },
  // Not every file system has direct I/O.
  PrimitiveServers: {
    Count: 1,
    ConnectionsPerPrimProc: 2,
    ProcessorThreshold: 128,
    ProcessorQueueSize: '10K',
    ColScanBufferSizeBlocks: 512,
    ColScanReadAheadBlocks: 512,
    PrefetchThreshold: 1,
    RotatingDestination: 'n',
    DirectIO: 'n',
  },
  Installation: { ServerTypeInstall: 2, PMwithUM: 'y', MySQLRep: 'n', DBRootStorageType: 'internal', UMStorageType: 'internal' },
  SystemModuleConfig: {
    ModuleType2: 'um',
    ModuleCount2: 0,
    ModuleType3: 'pm',
    ModuleCount3: 1,
    'ModuleIPAddr1-1-3': '127.0.0.1',
    'ModuleHostName1-1-3': 'localhost',
    'ModuleDisableState1-3': 'ENABLED',
    'ModuleDBRootCount1-3': 1,
    'ModuleDBRootID1-1-3': 1,
  },
  QueryStats: { Enabled: 'N' },
  UserPriority: { Enabled: 'N' },
  ['StorageManager']: { Enabled: 'N' },
  QueryTele: { Host: '127.0.0.1', Port: 0 },
};

/** Existing data depends on these. */
const storage = ({ temporary }: EngineConfigSource): Readonly<Record<string, Section>> => ({
  SystemConfig: {
    SystemName: 'columnstore-1',
    ParentOAMModuleName: 'pm1',
    PrimaryUMModuleName: 'pm1',
    DBRootCount: 1,
    DBRoot1: DB_ROOT,
    DBRMRoot: `${METADATA}/BRM_saves`,
    TableLockSaveFile: `${METADATA}/tablelocks`,
    DBRMTimeOut: 60,
    WaitPeriod: 10,
    hdfsRdwrScratch: '/rdwrscratch',
    SystemTempFileDir: temporary,
  },
  ['SessionManager']: { MaxConcurrentTransactions: 1000, TxnIDFile: `${METADATA}/SMTxnID` },
  VersionBuffer: { VersionBufferFileSize: '1GB' },
  OIDManager: { OIDBitmapFile: `${METADATA}/oidbitmap`, FirstOID: 3000 },
  ExtentMap: { FilesPerColumnPartition: 4 },
  WriteEngine: {
    BulkRoot: '/var/log/mariadb/columnstore/data/bulk',
    BulkRollbackDir: `${DB_ROOT}/systemFiles/bulkRollback`,
    MaxFileSystemDiskUsagePct: 98,
    CompressedPaddingBlocks: 1,
  },
});

const queries = ({ settings, join, tls }: EngineConfigSource): Readonly<Record<string, Section>> => {
  const megabytes = (name: string): number => Number(mysqlBytesOf(settings[name] ?? '0')) / 1024 ** 2;
  const yesOrNo = (name: string): string => (settings[name] === 'ON' ? 'Y' : 'N');
  return {
    // Percentages would be of the whole computer's memory.
    DBBC: { NumCaches: 1, NumBlocksPct: `${megabytes('block_cache_size')}m`, MaxOpenFiles: '2K', DecreaseOpenFilesCount: 200 },
    HashJoin: {
      TotalUmMemory: `${megabytes('total_um_memory')}M`,
      PmMaxMemorySmallSide: `${Math.min(1024, Math.floor(megabytes('total_um_memory') / 4))}M`,
      AllowDiskBasedJoin: yesOrNo('allow_disk_based_join'),
      CPUniqueLimit: 100,
      TempFileCompression: 'Y',
    },
    RowAggregation: { AllowDiskBasedAggregation: yesOrNo('allow_disk_based_aggregation') },
    JobList: { FlushInterval: '16K', FifoSize: 16, RequestSize: 1, ThreadPoolSize: 100 },
    BatchInsert: { RowsPerBatch: 10_000 },
    CrossEngineSupport: {
      Host: '127.0.0.1',
      Port: PORTS.mariadb,
      User: join.user,
      Password: join.password,
      ...(tls && { TLSCA: tls.authority, TLSClientCert: tls.identity, TLSClientKey: tls.identity }),
    },
  };
};
