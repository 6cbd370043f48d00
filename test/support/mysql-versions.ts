import { defaultVersionOf } from '@holdfast/domain';
import { findEngine } from '@holdfast/engines/specs';

export interface MysqlChoice {
  readonly software: 'mariadb' | 'mysql';
  readonly version: string;
  readonly isGroup: boolean;
}

/** Reads a suite's setting, such as `mariadb`, `mysql-8.4` or `mariadb-11.8-group`. Without a version it means the engine's default. */
export const mysqlChoice = (text: string): MysqlChoice => {
  const [, software = '', version, group] = /^(mariadb|mysql)(?:-([\d.]+))?(-group)?$/.exec(text.trim()) ?? [];
  const engine = findEngine(software);
  if (engine === undefined) throw new Error(`${text} is no server of the MySQL family. Write mariadb, mysql-8.4 or mariadb-11.8-group, for example.`);
  return { software: software as MysqlChoice['software'], version: version ?? defaultVersionOf(engine), isGroup: group !== undefined };
};
